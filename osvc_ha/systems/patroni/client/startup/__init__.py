"""The folder that Patroni gets as PYTHONPATH. Its Python runs sitecustomize.py first."""
