"""Python's side of tests/queue/steps/generated, which generates the programs and judges them."""
