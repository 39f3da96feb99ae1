/**
 * This module lists questions of a new user, each with the pages or sections that answer it. They
 * were chosen without looking at the search's results, so mend the search or the page if one fails.
 */

export const QUESTIONS: Readonly<Record<string, readonly string[]>> = {
  "How do I retry a failed job?": [
    "jobs/retries.html",
    "jobs/managing.html#retry-or-run-again",
  ],
  "How do I run a job every night?": ["jobs/schedules.html"],
  "How can I delay a job?": ["jobs/enqueue.html"],
  "How do I prevent duplicate jobs?": ["jobs/enqueue.html"],
  "How do I limit how many jobs run per second?": ["jobs/order.html"],
  "How do I back up my data?": [
    "operations/backup-and-restore.html",
    "production.html#4-take-a-backup",
  ],
  "What happens when a worker crashes?": [
    "jobs/workers.html#when-a-worker-crashes",
    "jobs/workers.html#long-jobs-and-the-lease",
    "jobs/retries.html#a-job-may-run-twice",
  ],
  "Can I use it with Django?": [
    "jobs/python.html",
  ],
  "The disk is full, what do I do?": [
    "operations/troubleshooting.html#a-disk-is-full",
  ],
  "How do I run it in Docker?": ["production.html#run-it-in-docker-or-kubernetes"],
};
