"""The guard: keeps a failover service from running twice, and undoes what the cluster has done to itself.

cluster/majority.py has the rule. watch.py applies it several times a second, and never waits for the agent. mending.py brings things back.
"""
