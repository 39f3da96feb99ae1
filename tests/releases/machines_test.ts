/**
 * These tests apply the same random commands at feature level 1 to the state machines of the
 * level-1 release and of this working tree. Results, checksums and snapshots must be identical byte
 * for byte.
 */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { pack, type Packable } from "../../lib/base/encoding/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { BankMachine } from "../../lib/apps/bank/machine.ts";
import { KvMachine } from "../../lib/apps/kv/machine.ts";
import {
  openSessionCommand,
  sessionCommand,
  SessionMachine,
} from "../../lib/consensus/node/sessions.ts";
import type { StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { encodeCommand as encodeMetadata } from "../../lib/manager/metadata/command.ts";
import { MetadataMachine } from "../../lib/manager/metadata/machine.ts";
import { createConfiguredTopic } from "../../lib/manager/metadata/topic_options.ts";
import { encodeCommand, type PartitionCommand } from "../../lib/partition/commands.ts";
import { PartitionMachine } from "../../lib/partition/machine.ts";
import { bankWorkload } from "../../lib/verify/sim/groups/bank.ts";
import { kvWorkload } from "../../lib/verify/sim/groups/kv.ts";
import { commandGenerators } from "../manager/metadata/random_commands.ts";
import { unlimited } from "../manager/metadata/fixture.ts";
import { sentBy } from "../partition/support.ts";
import { hasSources, LEVEL_1_RELEASE, sourcesOf } from "./builds.ts";

const ignore = !hasSources(LEVEL_1_RELEASE);
const SEEDS = 12;
const STEPS = 300;

interface Kind {
  readonly name: string;
  /** The file, relative to lib, and the class of the state machine. */
  readonly file: string;
  readonly className: string;
  readonly hasSessions: boolean;
  newMachine(): StateMachine;
  draw(random: Prng, machine: StateMachine): Uint8Array;
}

/** Returns a command that a newer client may send, which is invalid at feature level 1. */
const newer = () => {
  const fields = { name: "n", partitions: 1, settings: unlimited, options: [] };
  return encodeMetadata(createConfiguredTopic, fields);
};

function randomGarbage(random: Prng): Uint8Array {
  const parts: Packable[] = [random.below(14), "x", random.below(9), null, [1], true];
  return pack(random.shuffled(parts).slice(0, random.below(6)));
}

function drawPartition(random: Prng): Uint8Array {
  const group = random.pick(["g", "h"]);
  const member = random.pick(["m1", "m2"]);
  const generation = random.below(6);
  const offset = random.below(60);
  const consumer = random.below(3);
  const commands: readonly PartitionCommand[] = [
    { kind: "claim", group, born: random.below(3), generation, member },
    { kind: "commit", group, generation, member, offset },
    {
      kind: "keep_offset",
      group,
      born: 0,
      generation,
      member,
      offset,
      metadata: null,
      leaderEpoch: null,
    },
    { kind: "delete_group", group, below: generation },
    { kind: "dequeue", consumer, requestId: random.pick([null, "a", "b"]), turn: null },
    { kind: "delete_consumer", consumer },
    { kind: "trim", index: random.below(80) },
    { kind: "stamp" },
  ];
  return random.chance(0.5)
    ? sentBy(random.below(3) + 1, random.below(12), random.between(1, 4))
    : encodeCommand(random.pick(commands));
}

const kinds: readonly Kind[] = [
  {
    name: "managers",
    file: "queue/metadata/machine.ts",
    className: "MetadataMachine",
    hasSessions: true,
    newMachine: () => new MetadataMachine(),
    draw(random, machine) {
      if (random.chance(0.03)) return newer();
      const [command, fields] = random.pick(commandGenerators)(
        random,
        (machine as MetadataMachine).state,
      );
      return encodeMetadata(command, fields, random.chance(0.3) ? `q${random.below(20)}` : "");
    },
  },
  {
    name: "partition",
    file: "queue/partition/machine.ts",
    className: "PartitionMachine",
    hasSessions: false,
    newMachine: () => new PartitionMachine(),
    draw: drawPartition,
  },
  {
    name: "bank",
    file: "apps/bank/machine.ts",
    className: "BankMachine",
    hasSessions: true,
    newMachine: () => new BankMachine(),
    draw: (random) =>
      bankWorkload.app.encodeCommand(bankWorkload.drawCommand(random, `r${random.below(99)}`)),
  },
  {
    name: "store",
    file: "apps/kv/machine.ts",
    className: "KvMachine",
    hasSessions: true,
    newMachine: () => new KvMachine(),
    draw: (random) =>
      kvWorkload.app.encodeCommand(kvWorkload.drawCommand(random, `r${random.below(99)}`)),
  },
];

for (const kind of kinds) {
  Deno.test(
    `the ${kind.name} state machine matches that of ${LEVEL_1_RELEASE} at feature level 1`,
    { ignore },
    async () => {
      const lib = toFileUrl(join(await sourcesOf(LEVEL_1_RELEASE), "lib")).href;
      const { [kind.className]: Old } = await import(`${lib}/${kind.file}`);
      const { SessionMachine: OldSessions } = await import(`${lib}/consensus/node/sessions.ts`);
      const newOld = (): StateMachine => kind.hasSessions ? new OldSessions(new Old()) : new Old();
      for (let seed = 1; seed <= SEEDS; seed += 1) compare(kind, newOld, new Prng(seed), seed);
    },
  );
}

function compare(kind: Kind, newOld: () => StateMachine, random: Prng, seed: number): void {
  let inner = kind.newMachine();
  const wrapped = () => kind.hasSessions ? new SessionMachine(inner) : inner;
  let present: StateMachine = wrapped();
  let old = newOld();
  let sequence = 0;
  for (let index = 1; index <= STEPS; index += 1) {
    const context = { index, term: 1, timeMs: 1_700_000_000_000 + index * 1_000 };
    const drawn = random.chance(0.05) ? randomGarbage(random) : kind.draw(random, inner);
    // Some requests are retries that reuse an earlier sequence number.
    sequence += Number(!random.chance(0.05));
    const lowestUnacknowledged = Math.max(1, sequence - 5);
    const request = { session: 1, sequence, lowestUnacknowledged, commands: [drawn] };
    const session = index === 1 ? openSessionCommand() : sessionCommand(request);
    const command = kind.hasSessions ? session : drawn;
    const place = `seed ${seed}, entry ${index}`;
    assertEquals(
      present.apply(command, { ...context, level: 1 }),
      old.apply(command, context),
      place,
    );
    assertEquals(present.checksum!(1), old.checksum!(), place);
    if (index % 30 !== 0) continue;
    const [stored, expected] = [present.snapshot(1), old.snapshot()];
    assertEquals(stored, expected, place);
    // Each state machine restores the other's snapshot and continues from it.
    inner = kind.newMachine();
    present = wrapped();
    old = newOld();
    present.restore(expected);
    old.restore(stored);
  }
}
