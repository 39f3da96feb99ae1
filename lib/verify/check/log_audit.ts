/**
 * PURE. This module checks that a partition's log agrees with the responses that its producers
 * received: no message is lost, duplicated or out of order.
 */

/** A message that was passed to a producer. */
export interface Sent {
  readonly producer: string;
  /** The value, which is unique among all messages. */
  readonly value: string;
  /**
   * The outcome of the send. A `refused` message must not be in the log, and an `unknown` one may
   * be.
   */
  outcome: "waiting" | "acknowledged" | "refused" | "unknown";
  /** The offset that the acknowledgement reported. */
  offset: number;
}

export interface LogRules<Message> {
  /**
   * Returns whether retention or an unclean recovery may have removed the message. If this is not
   * given, the log must have no gaps from offset 0 on.
   */
  readonly mayBeRemoved?: (message: Message) => boolean;
  /**
   * Whether messages that the producer abandoned must also be in order. Otherwise they may be
   * stored after later messages.
   */
  readonly requiresOrderOfAll?: boolean;
}

/**
 * Returns one sentence for each violation. `log` maps offsets to values in ascending order. `sent`
 * lists all messages that may be in the log, in the order in which they were sent.
 */
export function auditLog<Message extends Sent>(
  log: ReadonlyMap<number, string>,
  sent: readonly Message[],
  { mayBeRemoved, requiresOrderOfAll = false }: LogRules<Message> = {},
): string[] {
  const problems = mayBeRemoved === undefined ? gaps(log) : [];
  const outcomes = new Map(sent.map(({ value, outcome }) => [value, outcome]));
  const offsetsByValue = new Map<string, number>();
  for (const [offset, value] of log) {
    if (offsetsByValue.has(value)) {
      problems.push(`${value} is stored a second time at offset ${offset}`);
    }
    if (!outcomes.has(value)) problems.push(`${value} was never sent to this partition`);
    if (outcomes.get(value) === "refused") {
      problems.push(`${value} was refused, but is stored at offset ${offset}`);
    }
    offsetsByValue.set(value, offset);
  }
  const acknowledged = sent.filter(({ outcome }) => outcome === "acknowledged");
  // Offsets are never reused after an unclean recovery, even if their messages were lost.
  const valuesByOffset = new Map<number, string>();
  for (const message of acknowledged) {
    const { value, offset } = message;
    if (valuesByOffset.has(offset)) {
      problems.push(`${value} and ${valuesByOffset.get(offset)} both got offset ${offset}`);
    }
    valuesByOffset.set(offset, value);
    if (log.get(offset) === value || mayBeRemoved?.(message)) continue;
    problems.push(
      `${value} was acknowledged at offset ${offset}, which holds ${log.get(offset) ?? "nothing"}`,
    );
  }
  return [...problems, ...reorderings(offsetsByValue, requiresOrderOfAll ? sent : acknowledged)];
}

function gaps(log: ReadonlyMap<number, string>): string[] {
  const offsets = [...log.keys()];
  const at = offsets.findIndex((offset, index) => offset !== index);
  return at < 0 ? [] : [`offset ${at} is missing: the log continues at offset ${offsets[at]}`];
}

function reorderings(offsetsByValue: ReadonlyMap<string, number>, sent: readonly Sent[]): string[] {
  const last = new Map<string, number>();
  return sent.filter(({ value }) => offsetsByValue.has(value)).flatMap(({ producer, value }) => {
    const isEarly = offsetsByValue.get(value)! < (last.get(producer) ?? -1);
    last.set(producer, offsetsByValue.get(value)!);
    return isEarly ? [`${value} overtook an earlier message of its producer`] : [];
  });
}
