"""The side of a worker that runs handlers. DESIGN.md explains its division from the supervisor."""
