"""What the tests and the benchmarks share. No file here is a test."""
