"""The keys of [env] in which `osvc-ha import compose` marks its services."""

# ORIGINALS has NAME:CHECKSUM for each text file that is mounted without :ro.
# It and DIGEST cover secrets, so only the deployed config has them.
MARKS = PROJECT, FOLDERS, DIGEST, ORIGINALS = "compose_project", "compose_folders", "compose_digest", "compose_originals"
