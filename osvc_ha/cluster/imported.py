"""The keys of [env] in which `osvc-ha import compose` marks its services."""

# DIGEST covers the secrets, so only the deployed config has it.
MARKS = PROJECT, FOLDERS, DIGEST = "compose_project", "compose_folders", "compose_digest"
