/**
 * PURE. This module rewords the refusals that state machines return, before a user reads them.
 *
 * A refusal is part of a state machine's response, and replicas compare checksums of their
 * responses. Its text must therefore stay as it was released. The rewording happens after the
 * response has been decoded, so it cannot affect replicated state.
 */

/**
 * Each pair holds a phrase as a state machine returns it, and the replacement that users read.
 * Every pair that matches is applied.
 */
const REWORDINGS: readonly (readonly [released: RegExp, replacement: string])[] = [
  // Managers.
  [/: there is none of that name$/, ": it does not exist"],
  [/: it exists$/, ": it already exists"],
  [/: it is cluster (\S+) already$/, ": the managers already belong to cluster $1"],
  [/it returns as a new one$/, "it can join as a new broker"],
  [
    /other brokers alive: (\d+); (\d+) are needed for the replicas of a partition$/,
    "each partition needs $2 other running brokers for its replicas, but the cluster has $1",
  ],
  [
    /: (servers with brokers|registered brokers): (\d+), alive: (\d+); (\d+) and (\d+) are needed/,
    ": the cluster has $2 $1, of which $3 are running; it needs $4, of which $5 must be running",
  ],
  [/not counted, since they are drained:/, "drained brokers are not counted:"],
  [/they have to be replaced first$/, "which must first be rebuilt on other brokers"],
  [/which may have one copy only$/, "and a server may hold only one replica of a partition"],
  [/\(cluster drain --cancel ends that\)$/, "(`trilog cluster drain --cancel` cancels the drain)"],
  [/is alive and sound$/, "is running and intact"],
  [
    /the survivor is not a living broker with a sound replica of it$/,
    "the chosen broker is not running, or has no intact replica of the partition",
  ],
  [/partitions, which cannot become fewer$/, "partitions, and partitions cannot be removed"],
  [
    /: (\S+) partitions are not from 1 to (\d+)$/,
    ": the number of partitions must be from 1 to $2, not $1",
  ],
  [
    /the cluster has (\d+) partitions and may have (\d+)$/,
    "the cluster already has $1 partitions, and its limit is $2",
  ],
  [/^Cannot grant rights (.*): it has (\d+)$/, "Cannot grant rights $1: the limit is $2 grants"],
  [/^Cannot (grant|revoke) rights /, "Cannot $1 permissions "],
  [/it has no right (\w+) for /, "the user has no $1 permission for "],
  [
    /topics are named by one name, or by a beginning and \*/,
    "give one topic name, or a prefix followed by *",
  ],
  [
    /: (?:the partition took )?(\d+) (?:were taken|requests) within (\d+) seconds and must .*$/,
    ": the limit of $1 requests with ids in $2 seconds was reached; try again later",
  ],
  [/: there are (\d+) in use, which is the limit$/, ": the limit of $1 registrations was reached"],
  [
    /register producer: it names a partition$/,
    "register producer: a producer cannot be bound to one partition",
  ],
  [
    /there are (\d+) partitions and no partition (\d+)$/,
    "partition $2 does not exist; the topic's partition count is $1",
  ],
  [
    /: (\d+) different brokers are needed$/,
    ": give one broker for each replica ($1 in all), and name no broker twice",
  ],
  [/: request (\S+) was used for (\S+)$/, ": request id $1 was already used for the command $2"],
  // Coordinators.
  [
    /^Cannot go on as (.+) of group (.+): (.+) has the partition in generation (\d+)$/,
    "Cannot continue as member $1 of group $2: member $3 has the partition in generation $4",
  ],
  [/its home coordinates it from now on$/, "the group has moved to a coordinator partition"],
  [/^Cannot go on as /, "Cannot continue as "],
  [
    /a member subscribes to (\d+) to (\d+) topics$/,
    "a member must subscribe to between $1 and $2 topics",
  ],
  [
    /^Cannot form Kafka group (.*): trilog's own clients consume in it$/,
    "Cannot join group $1 as a Kafka client: the group's members are trilog clients",
  ],
  [
    /nothing takes part in one, or it has ended otherwise$/,
    "no transaction is open, or it has already ended with the opposite outcome",
  ],
  [
    /the id is not known, or was not used for a long time: begin anew$/,
    "the transactional id is unknown or has expired; initialise the producer again",
  ],
  [
    /under another id: (\d+) others of its home have open transactions$/,
    "with a new transactional id: its coordinator has reached the limit of $1 open transactions",
  ],
  [/epoch (\d+) is over: /, "epoch $1 was fenced: "],
  [/is not closed everywhere yet$/, "has not been completed in all its partitions yet"],
  [/^Cannot keep offsets of a producer: /, "Cannot commit offsets for a producer: "],
  [/its transaction has ended meanwhile$/, "its transaction has already ended"],
  // Partitions.
  [/epoch (\d+) was followed by epoch (\d+)$/, "its epoch $1 was fenced by epoch $2"],
  [/epoch (\d+) has ended, epoch (\d+) goes on$/, "its epoch $1 was fenced by epoch $2"],
  [
    /the partition remembers (\d+) producers that sent something within (\d+) minutes/,
    "the partition has reached its limit of $1 producers in $2 minutes",
  ],
  [/sequence (\d+) instead of (\d+)$/, "its sequence number is $1, but $2 was expected"],
  [/append batch: bytes follow it$/, "append batch: the entry has extra bytes after the batch"],
  [/: it ends at (\d+)/, ": the partition ends at offset $1"],
  [/and others have written to it$/, "and another client has written to the partition"],
  [
    /batches there begin or end elsewhere by now$/,
    "the batch boundaries in that range have changed",
  ],
];

/** Returns the text of a state machine's refusal in today's terms. */
export function reworded(message: string): string {
  return REWORDINGS
    .reduce((text, [released, replacement]) => text.replace(released, replacement), message);
}
