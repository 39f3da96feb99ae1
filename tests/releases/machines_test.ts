/**
 * The state machines of the level-1 release and those of this working tree take the same random commands
 * at the level that both know: answers, checksums and snapshots are the same, byte by byte.
 */

import { assertEquals } from "@std/assert";
import { join, toFileUrl } from "@std/path";
import { pack, type Packable } from "../../lib/base/msgpack.ts";
import { Prng } from "../../lib/base/prng.ts";
import { BankMachine } from "../../lib/apps/bank/machine.ts";
import { KvMachine } from "../../lib/apps/kv/machine.ts";
import {
  openSessionCommand,
  sessionCommand,
  SessionMachine,
} from "../../lib/consensus/node/sessions.ts";
import type { StateMachine } from "../../lib/consensus/multiraft/state_machine.ts";
import { encodeCommand as encodeMetadata } from "../../lib/queue/metadata/command.ts";
import { MetadataMachine } from "../../lib/queue/metadata/machine.ts";
import { createConfiguredTopic } from "../../lib/queue/metadata/topic_options.ts";
import { encodeCommand, type PartitionCommand } from "../../lib/queue/partition/commands.ts";
import { PartitionMachine } from "../../lib/queue/partition/machine.ts";
import { bankWorkload } from "../../lib/tools/sim/bank.ts";
import { kvWorkload } from "../../lib/tools/sim/kv.ts";
import { draws } from "../queue/metadata/draws.ts";
import { unlimited } from "../queue/metadata/fixture.ts";
import { sentBy } from "../queue/partition/support.ts";
import { hasSources, RELEASED, sourcesOf } from "./builds.ts";

const ignore = !hasSources(RELEASED);
const SEEDS = 12;
const STEPS = 300;

interface Kind {
  readonly name: string;
  /** File and class of the machine within lib. */
  readonly file: string;
  readonly className: string;
  readonly hasSessions: boolean;
  newMachine(): StateMachine;
  draw(random: Prng, machine: StateMachine): Uint8Array;
}

/** What a newer client may send: nonsense at the first level. */
const newer = () => {
  const fields = { name: "n", partitions: 1, settings: unlimited, options: [] };
  return encodeMetadata(createConfiguredTopic, fields);
};

function nonsense(random: Prng): Uint8Array {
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
      const [command, fields] = random.pick(draws)(random, (machine as MetadataMachine).state);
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
    `the machine of the ${kind.name} is that of ${RELEASED} at the first level`,
    { ignore },
    async () => {
      const lib = toFileUrl(join(await sourcesOf(RELEASED), "lib")).href;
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
    const drawn = random.chance(0.05) ? nonsense(random) : kind.draw(random, inner);
    // Some requests come again, under the number of an earlier one.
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
    // Each goes on from what the other one stored.
    inner = kind.newMachine();
    present = wrapped();
    old = newOld();
    present.restore(expected);
    old.restore(stored);
  }
}
