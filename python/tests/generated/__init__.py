"""Python's side of tests/coordinator/workflows/generated, which generates the programs and judges them."""
