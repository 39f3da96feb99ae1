// PURE. This module describes the health of a queue (a work group), which is an entry of
// `GET /groups`. A queue needs attention exactly if `trilog explain` has a finding about it.

const LEVELS = ["fine", "idle", "warning", "busy", "suspect", "trouble"];

/**
 * Returns the number of jobs that wait for a worker. The number includes the messages that the
 * coordinator has not read yet (`unscanned`), because they are most likely ready jobs.
 */
export const waitingJobs = ({ ready, unscanned }) => ready + unscanned;

/** Returns the number of a queue's jobs in a state, as the page shows it. */
export const jobsIn = (state, counts) => state === "ready" ? waitingJobs(counts) : counts[state];

export const oldestReadyAgeMs = ({ oldest_ready_age_seconds: seconds }) =>
  seconds === null ? null : seconds * 1_000;

/**
 * Returns the `level` and `label` of a queue's worst problem or of its state, all its `problems`,
 * and its `badges`, which always include a pause.
 * `reported` holds the level and the label of each finding about the queue, worst first.
 */
export function healthOf({ paused, workers, counts }, reported = []) {
  const problems = [...Map.groupBy(reported, ({ label }) => label).values()].map(([worst]) =>
    worst
  );
  const isActive = !paused && (workers > 0 || counts.running > 0);
  const label = paused
    ? "paused"
    : isActive
    ? "active"
    : waitingJobs(counts) > 0
    ? "waiting"
    : "idle";
  const state = { level: isActive ? "fine" : "idle", label };
  const showsState = problems.length === 0 ||
    (paused && problems.every((problem) => problem.label !== label));
  return { ...problems[0] ?? state, problems, badges: [...problems, ...showsState ? [state] : []] };
}

const rankOf = ({ level }) => LEVELS.indexOf(level);

export const needsAttention = ({ health }) => health.problems.length > 0;

/** Sorts the queues that need attention first, worst first, and otherwise by name. */
export function byUrgency(queues) {
  const urgencyOf = (queue) => needsAttention(queue) ? rankOf(queue.health) : 0;
  return queues.toSorted((left, right) =>
    urgencyOf(right) - urgencyOf(left) ||
    left.group.localeCompare(right.group, "en", { numeric: true })
  );
}

/** The number of rows on the overview if no queue needs attention, and if some do. */
const SUMMARY_ROWS = 5;
const MAX_URGENT_ROWS = 12;

/** Returns the queues that the overview lists, and a title that counts exactly those. */
export function summaryOf(queues) {
  const urgent = queues.filter(needsAttention);
  if (urgent.length === 0) {
    return { title: "Queues", rows: byUrgency(queues).slice(0, SUMMARY_ROWS) };
  }
  const rows = byUrgency(urgent).slice(0, MAX_URGENT_ROWS);
  const title = rows.length < urgent.length
    ? `${rows.length} of ${urgent.length.toLocaleString("en")} queues that need attention`
    : `${rows.length} ${rows.length === 1 ? "queue needs" : "queues need"} attention`;
  return { title, rows };
}
