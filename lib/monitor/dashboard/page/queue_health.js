// PURE. This module judges whether a queue (a work group) needs attention. A queue is an entry of
// `GET /groups`, and a sample holds its totals of `completed` jobs and `failed` attempts at one time.

/**
 * A queue without workers is reported only after a job has waited this long, because a worker that
 * uses HTTP is not counted between its requests.
 */
const BRIEF_WAIT_MS = 10_000;
/**
 * If a job has waited this long and its queue has no worker, the severity rises to `trouble`.
 * `trilog explain` uses the same threshold.
 */
const LONG_WAIT_MS = 60_000;
/** If a ready job has waited this long, its queue counts as having too few workers. */
const BACKLOG_WAIT_MS = 300_000;
/**
 * A queue is failing if, within the last `FAILING_WINDOW_MS`, most of its attempts failed and at
 * least `MIN_FAILED_ATTEMPTS` failed.
 */
const FAILING_WINDOW_MS = 60_000;
const MIN_FAILED_ATTEMPTS = 5;

const LEVELS = ["fine", "idle", "suspect", "trouble"];

/**
 * Returns the number of jobs that wait for a worker. The number includes the messages that the
 * coordinator has not read yet (`unscanned`), because they are most likely ready jobs.
 */
export const waitingJobs = ({ ready, unscanned }) => ready + unscanned;

export const oldestReadyAgeMs = ({ oldest_ready_age_seconds: seconds }) =>
  seconds === null ? null : seconds * 1_000;

/**
 * Returns the `level` and `label` of a queue's worst problem, and all its `problems`. `findings` are
 * those of `trilog explain`, which sees problems that the counts do not show.
 */
export function healthOf({ group, paused, workers, counts }, samples = [], findings = []) {
  const waitedMs = oldestReadyAgeMs(counts) ?? 0;
  // A new coordinator learns of a busy worker only when that worker renews its leases.
  const isUnattended = !paused && workers === 0 && counts.running === 0 && waitingJobs(counts) > 0;
  const levelsByLabel = new Map(
    findings.filter(({ queue }) => queue?.group === group).map((
      { queue, level },
    ) => [queue.label, level]),
  );
  const problems = [
    ...[...levelsByLabel].map(([label, level]) => ({ level, label })),
    isUnattended && waitedMs >= BRIEF_WAIT_MS &&
    { level: waitedMs >= LONG_WAIT_MS ? "trouble" : "suspect", label: "no worker" },
    isFailing(samples) && { level: "trouble", label: "failing" },
    paused && { level: "suspect", label: "paused" },
    !paused && workers > 0 && waitedMs >= BACKLOG_WAIT_MS && { level: "suspect", label: "behind" },
    counts.dead > 0 && { level: "suspect", label: "dead jobs" },
  ].filter(Boolean).sort((left, right) => rankOf(right) - rankOf(left));
  const normal = workers > 0 || counts.running > 0
    ? { level: "fine", label: "active" }
    : { level: "idle", label: isUnattended ? "waiting" : "idle" };
  return { ...problems[0] ?? normal, problems };
}

const rankOf = ({ level }) => LEVELS.indexOf(level);

function isFailing(samples) {
  const last = samples.at(-1);
  const first = samples.find(({ atMs }) => atMs >= last.atMs - FAILING_WINDOW_MS);
  if (first === undefined) return false;
  const failed = last.failed - first.failed;
  return failed >= MIN_FAILED_ATTEMPTS && failed > last.completed - first.completed;
}

export const needsAttention = ({ health }) => health.problems.length > 0;

/** Sorts the queues that need attention first, worst first, and otherwise by name. */
export function byUrgency(queues) {
  const urgencyOf = (queue) => needsAttention(queue) ? rankOf(queue.health) : 0;
  return queues.toSorted((left, right) =>
    urgencyOf(right) - urgencyOf(left) ||
    left.group.localeCompare(right.group, "en", { numeric: true })
  );
}
