"""Makes a cluster of bare servers, repairs it, and changes its nodes: `init`, `add-node`, `remove-node` and `replace-node`.

These are one procedure, which may be ended at any step and repeated. It runs on a person's machine, and keeps nothing there.

    survey.py     what a server is, read by survey.sh     pure
    software.py   what a server has to install            pure
    plan.py       what is refused, and what is to do      pure
    addresses.py  the mesh that the nodes are to have     pure
    newcomers.py  what a new node still lacks             pure
    course.py     the order of the steps
    sessions.py, servers.py, wheel.py, provide.sh         how a server is reached, and gets its software
    mesh_steps.py, trust.py, node_steps.py, proof.py      what runs on a node
"""
