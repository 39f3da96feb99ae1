"""The side of a worker that takes jobs and holds their leases. It runs no code of the application.

Everything here runs in one event loop, and needs no lock.
"""
