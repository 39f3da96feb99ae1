/**
 * These tests check that a directory written by a newer trilog is refused without being changed.
 */

import { HIGHEST_LEVEL } from "../../../lib/base/levels.ts";
import { assertEquals } from "@std/assert";
import { displayText } from "../../../lib/base/encoding/bytes.ts";
import { Magic, preamble, versionOfLevel } from "../../../lib/consensus/storage/file_format.ts";
import { openDataDirectory } from "../../../lib/consensus/storage/directory/identity.ts";
import type { StateMachine } from "../../../lib/consensus/multiraft/state_machine.ts";
import { SessionMachine } from "../../../lib/consensus/node/sessions.ts";
import { BankMachine } from "../../../lib/apps/bank/machine.ts";
import { KvMachine } from "../../../lib/apps/kv/machine.ts";
import { MetadataMachine } from "../../../lib/manager/metadata/machine.ts";
import { PartitionMachine } from "../../../lib/partition/machine.ts";
import { directory, opening, openLog, storeSnapshot } from "./fixtures.ts";
import { type Image, JournalDisk } from "./journal_disk.ts";
import { throwsWith } from "../../support/refusals.ts";

function written(state: Uint8Array): Image {
  const disk = new JournalDisk();
  openDataDirectory(disk, opening).close();
  const log = openLog(disk);
  storeSnapshot(log, 1, 1, state.slice());
  log.close();
  // A newer trilog has started since.
  disk.remove("opened");
  return disk.image();
}

function refusedWithoutAChange(image: Image, machine?: StateMachine): void {
  const disk = new JournalDisk(image);
  const requireKnownState = (state: Iterable<Uint8Array>) => machine?.requireKnown?.(state);
  throwsWith(
    "unsupported_version",
    () => openDataDirectory(disk, { ...opening, requireKnownState }),
  );
  assertEquals(disk.count, 0);
}

Deno.test("a file of a newer format is found before anything is written, whichever it is", () => {
  const image = new Map(written(new PartitionMachine().snapshot()))
    .set(`${directory}/hosting`, preamble(Magic.hosting)).set("journal/1", preamble(Magic.journal));
  const ours = [...image].filter(([, bytes]) => displayText(bytes).startsWith("trilog"));
  assertEquals(ours.length, 7);
  for (const [path, bytes] of ours) {
    const newer = bytes.slice();
    newer.set(
      preamble(displayText(bytes.subarray(0, 8)) as Magic, versionOfLevel(HIGHEST_LEVEL + 1)),
    );
    refusedWithoutAChange(new Map(image).set(path, newer));
  }
});

Deno.test("versions are checked again after another trilog has started", () => {
  let checks = 0;
  const requireKnownState = () => checks += 1;
  const disk = new JournalDisk(written(new PartitionMachine().snapshot()));
  const start = () => openDataDirectory(disk, { ...opening, requireKnownState }).close();
  start();
  start();
  assertEquals(checks, 1);
  const opened = disk.image().get("opened")!;
  start();
  // The other build increments the start counter and leaves the `opened` file unchanged.
  const after = new JournalDisk(new Map([...disk.image(), ["opened", opened]]));
  openDataDirectory(after, { ...opening, requireKnownState }).close();
  assertEquals(checks, 2);
});

/**
 * The state machines by name, each with the positions of the version numbers in its empty state.
 */
const machines: readonly [string, StateMachine, ...number[]][] = [
  ["partition", new PartitionMachine(), 1],
  ["managers", ...inSessions(new MetadataMachine(), 0)],
  ["bank", ...inSessions(new BankMachine(), 1)],
  ["store", ...inSessions(new KvMachine(), 1)],
];

function inSessions(machine: StateMachine, versionAt: number): [StateMachine, ...number[]] {
  const sessions = new SessionMachine(machine);
  return [sessions, 1, sessions.snapshot().length - machine.snapshot().length + versionAt];
}

for (const [name, machine, ...places] of machines) {
  Deno.test(`a state of a newer version is found before anything is written: ${name}`, () => {
    const state = machine.snapshot();
    machine.requireKnown!([state]);
    for (const place of places) {
      const newer = state.slice();
      newer[place] += 1;
      refusedWithoutAChange(written(newer), machine);
    }
  });
}
