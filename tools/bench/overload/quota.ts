/**
 * This program (`quota.ts PERCENT PID...`) stops each process once it has used its share of 100 ms,
 * as a container's limit does. Unlike a cgroup, it needs no privileges. It counts the time of the
 * main thread, because Linux reports that of a whole process only in steps of 10 ms.
 */

const PERIOD_MS = 100;
const CHECK_MS = 4;

const [percent, ...pids] = Deno.args.map(Number);
const quotaMs = PERIOD_MS * percent / 100;

function usedMsOf(pid: number): number {
  return parseInt(Deno.readTextFileSync(`/proc/${pid}/schedstat`)) / 1e6;
}

const limited = pids.map((pid) => ({ pid, limitMs: usedMsOf(pid), debtMs: 0, isStopped: false }));
let periodEndMs = performance.now();
setInterval(() => {
  const periods = Math.ceil((performance.now() - periodEndMs) / PERIOD_MS);
  periodEndMs += periods * PERIOD_MS;
  for (const one of limited) {
    if (one.isStopped && periods === 0) continue;
    const usedMs = usedMsOf(one.pid);
    if (periods > 0) {
      // If this program was late, the excess is deducted gradually, because a cgroup has no long pauses.
      const debtMs = Math.max(0, one.debtMs + usedMs - one.limitMs - (periods - 1) * quotaMs);
      const repaidMs = Math.min(debtMs, 0.75 * quotaMs);
      one.debtMs = debtMs - repaidMs;
      one.limitMs = usedMs + quotaMs - repaidMs;
    }
    if (one.isStopped === usedMs >= one.limitMs) continue;
    one.isStopped = !one.isStopped;
    Deno.kill(one.pid, one.isStopped ? "SIGSTOP" : "SIGCONT");
  }
}, CHECK_MS);
