"""The keys of [env] in which `osvc-ha import compose` marks its services."""

# ORIGINALS has NAME:CHECKSUM for each text file that is mounted without :ro.
# It and DIGEST cover secrets, so only the deployed config has them.
PROJECT = "compose_project"
FOLDERS = "compose_folders"
DIGEST = "compose_digest"
ORIGINALS = "compose_originals"
# In an adopted store: the old server's data directory in its container, the owner of that directory, and the only entries that count.
DATA = "compose_data"
OWNER = "compose_owner"
PARTS = "compose_parts"
# In a store that a restore has given other directories: the end of their names.
GENERATION = "compose_generation"
# In an application: STOP_FIRST keeps two versions from running at once.
UPDATE = "osvc.update"
STOP_FIRST = "stop-first"
# A label of a container: how many words of its `command` belong to its entrypoint.
ENTRYPOINT_WORDS = "osvc_ha.entrypoint_words"
# In the service of a project's scheduled backups: whether they leave the cluster.
OFF_SITE = "backup_off_site"
MARKS = PROJECT, FOLDERS, DIGEST, ORIGINALS, DATA, OWNER, PARTS, GENERATION, OFF_SITE
