"""The drill's writer, inside a node of the lab. It says "ready", and begins as soon as the volume is mounted.

python drbd_writer.py MOUNT FIRST
"""

from __future__ import annotations

import os
import sys
import time

from osvc_ha.lab.uml import writer

if __name__ == "__main__":
    mount, first = sys.argv[1:]
    print("ready", flush=True)
    while not os.path.ismount(mount):
        time.sleep(0.05)
    writer.main(f"{mount}/numbers", "/ctl/acknowledged", int(first), pause=0.0)
