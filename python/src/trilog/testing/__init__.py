"""Helps to test applications, with or without a server. pytest gets these as fixtures."""

from ._memory_store import memory_store
from ._replay_jobs import replay_jobs, replay_jobs_async
from ._replay_records import ReplayedJob, ReplayError, ReplayReport
from ._run import run_job, run_job_async
from ._run_records import JobRun, RunOptions, SentMessage, SentSignal, Wait
from ._server import Server

__all__ = [
    "JobRun",
    "ReplayError",
    "ReplayReport",
    "ReplayedJob",
    "RunOptions",
    "SentMessage",
    "SentSignal",
    "Server",
    "Wait",
    "memory_store",
    "replay_jobs",
    "replay_jobs_async",
    "run_job",
    "run_job_async",
]
