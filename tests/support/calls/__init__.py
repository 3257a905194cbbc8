"""The ways in which osvc_ha is called: by a person, a hook, an agent or a page of the manual."""
