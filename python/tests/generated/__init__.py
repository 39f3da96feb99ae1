"""Python's side of tests/coordinator/workflows/generated, which makes and judges the programs."""
