/** PURE. Is a partition's log what its producers were answered? Nothing lost or twice, in order. */

/** A message that was given to a producer. */
export interface Sent {
  readonly producer: string;
  /** Occurs in no other message. */
  readonly value: string;
  /** What became of it; `refused`: it is certainly not there; `unknown`: it may be. */
  outcome: "waiting" | "acknowledged" | "refused" | "unknown";
  /** Of its acknowledgement. */
  offset: number;
}

export interface LogRules<Message> {
  /** Whether retention or a recovery may have taken it. Without this, the log has no gap from 0 on. */
  readonly mayBeGone?: (message: Message) => boolean;
  /** Whether order is demanded of what was given up, too: that may be stored behind later messages. */
  readonly ordersAll?: boolean;
}

/**
 * Every contradiction as a sentence; none: all is well. `log`: the value at each offset, from the
 * lowest on. `sent`: all that may be there, in the order of sending.
 */
export function auditLog<Message extends Sent>(
  log: ReadonlyMap<number, string>,
  sent: readonly Message[],
  { mayBeGone, ordersAll = false }: LogRules<Message> = {},
): string[] {
  const problems = mayBeGone === undefined ? gaps(log) : [];
  const outcomes = new Map(sent.map(({ value, outcome }) => [value, outcome]));
  const places = new Map<string, number>();
  for (const [offset, value] of log) {
    if (places.has(value)) problems.push(`${value} is there twice, again at ${offset}`);
    if (!outcomes.has(value)) problems.push(`${value} was never sent to this partition`);
    if (outcomes.get(value) === "refused") {
      problems.push(`${value} was refused and is at ${offset}`);
    }
    places.set(value, offset);
  }
  const acknowledged = sent.filter(({ outcome }) => outcome === "acknowledged");
  // Offsets are not given out again after a recovery, also where they are lost.
  const taken = new Map<number, string>();
  for (const message of acknowledged) {
    const { value, offset } = message;
    if (taken.has(offset)) problems.push(`${value} and ${taken.get(offset)} both got ${offset}`);
    taken.set(offset, value);
    if (log.get(offset) === value || mayBeGone?.(message)) continue;
    problems.push(
      `${value} was acknowledged at ${offset}, where ${log.get(offset) ?? "nothing"} is`,
    );
  }
  return [...problems, ...swaps(places, ordersAll ? sent : acknowledged)];
}

function gaps(log: ReadonlyMap<number, string>): string[] {
  const offsets = [...log.keys()];
  const at = offsets.findIndex((offset, place) => offset !== place);
  return at < 0 ? [] : [`offset ${at} is missing: ${offsets[at]} is in its place`];
}

function swaps(places: ReadonlyMap<string, number>, sent: readonly Sent[]): string[] {
  const last = new Map<string, number>();
  return sent.filter(({ value }) => places.has(value)).flatMap(({ producer, value }) => {
    const isEarly = places.get(value)! < (last.get(producer) ?? -1);
    last.set(producer, places.get(value)!);
    return isEarly ? [`${value} overtook a message of its producer before it`] : [];
  });
}
