"""All I/O of an import: ``reading`` asks Compose, ``output`` writes the folder, ``deploying`` makes services, ``moving`` copies data."""
