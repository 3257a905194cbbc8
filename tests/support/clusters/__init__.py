"""OpenSVC's agents on those machines, and what a person does and sees there."""
