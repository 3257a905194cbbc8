"""Lets Patroni verify etcd's certificates by the rules of etcd.

Patroni's urllib3 asks for stricter ones, and has no setting for that. They refuse the CA that `openssl req -x509` makes.
"""

import os
import ssl

if __name__ == "sitecustomize":
    vars(ssl)["VERIFY_X509_STRICT"] = 0
    # PostgreSQL inherits the variables, and may run Python too.
    del os.environ["PYTHONPATH"]
