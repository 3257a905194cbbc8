"""A folder as a mirror: ext4 on DRBD, in a sparse file of two nodes. plan/mirror.py has the rules.

``starting`` makes this node the Primary, and ``leaving`` ends the mirror.
 The ``sender`` then keeps the pair and its record, ``growing`` the size, and ``flushing`` sends
closed files on. The ``receiver`` obeys on the other nodes. Below them are the ``disk``, the ``resource`` of DRBD, and the ``file_system``.
"""
