/**
 * This module notices when other programs or the hypervisor take CPU time from a benchmark.
 * Time in the kernel does not count, because its threads also write the benchmark's files.
 */

const PERIOD_MS = 5_000;
const TICK_MS = 10;
/** Linux samples these times, so smaller shares of a core occur on a quiet machine too. */
const MAX_FOREIGN_SHARE = 0.2;

/** Returns the user time of this process and of its descendants, including those that have ended. */
function ownTicks(): number {
  const processes: { pid: number; parent: number; ticks: number }[] = [];
  for (const { name } of Deno.readDirSync("/proc")) {
    if (!/^\d+$/.test(name)) continue;
    try {
      const stat = Deno.readTextFileSync(`/proc/${name}/stat`);
      const fields = stat.slice(stat.lastIndexOf(")") + 2).split(" ").map(Number);
      processes.push({ pid: Number(name), parent: fields[1], ticks: fields[11] + fields[13] });
    } catch {
      // The process has just ended.
    }
  }
  const own = processes.filter(({ pid }) => pid === Deno.pid);
  for (const { pid } of own) own.push(...processes.filter(({ parent }) => parent === pid));
  return own.reduce((sum, { ticks }) => sum + ticks, 0);
}

function sample(): { atMs: number; foreignMs: number } {
  const [, user, nice, , , , , , stolen] = Deno.readTextFileSync("/proc/stat").split(/\s+/, 9).map(
    Number,
  );
  return { atMs: performance.now(), foreignMs: (user + nice + stolen - ownTicks()) * TICK_MS };
}

/** Warns whenever a disturbance begins. The result ends the watch, and returns a verdict. */
export function watchMachine(): () => string {
  if (Deno.build.os !== "linux") return () => "Disturbances can be noticed only on Linux.";
  const shares: number[] = [];
  const isDisturbed = (share = 0) => share > MAX_FOREIGN_SHARE;
  const used = (share: number) => `${Math.round(100 * Math.max(0, share))} % of a core`;
  let last = sample();
  const timer = setInterval(() => {
    const next = sample();
    const share = (next.foreignMs - last.foreignMs) / (next.atMs - last.atMs);
    if (isDisturbed(share) && !isDisturbed(shares.at(-1))) {
      console.error(`The machine is disturbed: other programs are using ${used(share)}.`);
    }
    shares.push(share);
    last = next;
  }, PERIOD_MS);
  return () => {
    clearInterval(timer);
    if (shares.length === 0) return "The run was too short to notice a disturbance.";
    const count = shares.filter(isDisturbed).length;
    const peak = `other programs used up to ${used(Math.max(...shares))}`;
    if (count === 0) return `The machine was quiet: ${peak}.`;
    return `The machine was disturbed in ${count} of ${shares.length} periods of ` +
      `${PERIOD_MS / 1_000} s: ${peak}. Repeat the whole run before you rely on its figures.`;
  };
}
