"""A sick node hands over. cluster/sickness.py decides.

checkup.py finds the faults and repairs what it can, and handover.py gives leaders and services to healthy nodes.
"""
