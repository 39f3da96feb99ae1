/**
 * These tests create replicas that share a creation record, and crash after each disk operation of
 * their first life. The simulated disk is used because it knows which directories are durable.
 */

import { assert, assertEquals, assertThrows } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { Prng } from "../../../lib/base/prng.ts";
import { firstSegmentPath } from "../../../lib/consensus/storage/journal/creation_records.ts";
import type { Disk } from "../../../lib/consensus/storage/disks/disk.ts";
import { DiskLayer, FileLayer } from "../../../lib/consensus/storage/disks/disk_layer.ts";
import {
  encodeChecked,
  Magic,
  readChecked,
  replaceFile,
} from "../../../lib/consensus/storage/file_format.ts";
import { compareGroups } from "../../../lib/consensus/storage/directory/groups.ts";
import {
  openDataDirectory,
  readIdentity,
  replayBeforeOpen,
} from "../../../lib/consensus/storage/directory/identity.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import { withJournal } from "../../../lib/consensus/storage/journal/journal_view.ts";
import { JournaledDisk } from "../../../lib/consensus/storage/journal/journaled_disk.ts";
import { creationMarker, groupDirectory } from "../../../lib/consensus/storage/directory/layout.ts";
import { NewReplicaDisk } from "../../../lib/consensus/storage/journal/new_replica_disk.ts";
import { type CrashKind, SimDisk } from "../../../lib/verify/sim/disk/disk.ts";
import { SimProcess } from "../../../lib/verify/sim/process.ts";
import { type OperationHook, processDisk } from "../../../lib/verify/sim/disk/process_disk.ts";
import { Scheduler } from "../../../lib/verify/sim/scheduler.ts";
import { EagerClock } from "../../base/eager_clock.ts";
import { identity, opening } from "./fixtures.ts";
import { appendTo, MIB, openAt } from "./journaled.ts";

/** Completes background syncs without a scheduler. */
class PromptDisk extends DiskLayer {
  override open(path: string, mode: "read" | "write" | "create") {
    const file = new FileLayer(this.disk.open(path, mode));
    file.sync = () => Promise.resolve().then(() => file.syncNow());
    return file;
  }
}

class Machine {
  readonly device: SimDisk;
  /** The last acknowledged entry of each listed replica. */
  readonly acknowledged = new Map<number, number>();
  /** The manifests that a start may find for the third replica. */
  manifests = ["open"];
  syncs = 0;
  private readonly scheduler = new Scheduler();

  constructor(seed = 1, isWindows = false) {
    this.device = new SimDisk(new SimProcess(this.scheduler, "b1"), new Prng(seed));
    if (isWindows) this.device.followWindows({ chance: 0.5, holdMs: [1, 200] });
  }

  /** Returns the disk of a new process, which dies after `count` operations. */
  process(count = Infinity): Disk {
    const process = new SimProcess(this.scheduler, "b1");
    const onOperation: OperationHook = (operation) => {
      if (operation.startsWith("sync")) this.syncs += 1;
      if ((count -= 1) === 0) process.kill();
    };
    return new PromptDisk(processDisk(this.device, process, onOperation));
  }

  async create(below: Disk, count: number) {
    const directory = openDataDirectory(below, opening);
    directory.becomeMember(identity.cluster);
    const newReplicas = new NewReplicaDisk(below, new EagerClock());
    const disk = new JournaledDisk(newReplicas, MIB, new EagerClock());
    disk.begin(directory);
    const numbers = Array.from({ length: count }, (_, at) => at + 1);
    const logs = [];
    for (const number of numbers) {
      newReplicas.create(number, () => {
        logs.push(openAt(disk, number));
        writeManifest(disk, number, "open");
      });
    }
    await newReplicas.makeDurable(numbers, "record");
    directory.setGroups(numbers.map((number) => ({ number, group: `p/${number}/0` })));
    const append = async (bytes: number, ...numbers: number[]) => {
      await appendTo(numbers.map((number) => logs[number - 1]), bytes);
      for (const number of numbers) this.acknowledged.set(number, logs[number - 1].lastIndex());
    };
    await append(100, ...numbers);
    return { disk, logs, append };
  }

  /** Ends the dependence on the record in each possible way, except for the fifth replica. */
  async live(below: Disk): Promise<void> {
    const { disk, logs, append } = await this.create(below, 5);
    await append(20_000, 1);
    logs[1].roll();
    this.manifests = ["open", "quarantined"];
    writeManifest(disk, 3, "quarantined");
    this.manifests = ["quarantined"];
    logs[3].close();
    await append(100, 1, 2, 3, 5);
  }

  /** Starts again, and checks that everything acknowledged is there. */
  check(where: string): void {
    const disk = this.process();
    const faults = verifyDirectory(withJournal(disk)).filter(({ harmless }) => !harmless);
    if (readIdentity(disk)?.groups.length > 0) assertEquals(faults, [], `verify, ${where}`);
    const directory = openDataDirectory(disk, opening);
    assertEquals(compareGroups(disk, directory.stored).lost, [], where);
    assert(directory.groups.length >= this.acknowledged.size, where);
    for (const { number } of directory.groups) {
      const log = openAt(disk, number);
      assert(log.lastIndex() >= (this.acknowledged.get(number) ?? 0), `log ${number}, ${where}`);
      log.close();
      const manifest = readChecked(disk, `${groupDirectory(number)}/hosting`, Magic.hosting, 0);
      const allowed = number === 3 ? this.manifests : ["open"];
      assert(allowed.includes(new TextDecoder().decode(manifest)), `manifest ${number}, ${where}`);
    }
    assertEquals(disk.list("creations"), []);
  }
}

function writeManifest(disk: Disk, number: number, state: string): void {
  replaceFile(
    disk,
    groupDirectory(number),
    "hosting",
    encodeChecked(Magic.hosting, 0, utf8(state)),
  );
}

/** Returns whether `run` ended before its process was killed. */
async function survives(run: () => unknown): Promise<boolean> {
  try {
    await run();
    return true;
  } catch (thrown) {
    if (!/the process is dead/.test(thrown.message)) throw thrown;
    return false;
  }
}

Deno.test("new replicas take the same few syncs, however many they are", async () => {
  const counts = [];
  for (const replicas of [3, 64]) {
    const machine = new Machine();
    await machine.create(machine.process(), replicas);
    counts.push(machine.syncs);
  }
  assertEquals(counts[1], counts[0]);
  assert(counts[0] < 20, `${counts[0]} syncs, including those of the start and the journal`);
});

for (const isWindows of [false, true]) {
  const system = isWindows ? "Windows" : "Unix";
  Deno.test(`no crash in the first life of replicas loses what they acknowledged (${system})`, async () => {
    const kinds: CrashKind[] = isWindows ? ["power"] : ["kill", "lost", "power"];
    for (let count = 1, isComplete = false; !isComplete; count += 1) {
      for (const kind of kinds) {
        const machine = new Machine(count, isWindows);
        isComplete = await survives(() => machine.live(machine.process(count)));
        machine.device.crash(kind);
        machine.check(`${kind} after ${count}`);
        machine.device.crash("lost");
        machine.check(`a power loss after the start that follows ${kind} after ${count}`);
      }
    }
  });
}

Deno.test("a restoration that a crash interrupts is repeated", async () => {
  for (let count = 1, isComplete = false; !isComplete; count += 1) {
    for (const first of ["kill", "lost"] as const) {
      const machine = new Machine(count);
      await machine.create(machine.process(), 3);
      machine.device.crash(first);
      isComplete = await survives(() => replayBeforeOpen(machine.process(count), opening));
      machine.device.crash("power");
      machine.check(`${first}, and a crash after ${count}`);
    }
  }
});

Deno.test("files that were lost after a direct sync, or with their directory, are not restored", async () => {
  const machine = new Machine();
  const { append } = await machine.create(machine.process(), 3);
  await append(20_000, 1);
  const { device } = machine;
  device.crash("kill");
  for (const name of device.list(groupDirectory(1))) device.remove(`${groupDirectory(1)}/${name}`);
  device.remove(groupDirectory(2));
  const { stored } = openDataDirectory(machine.process(), opening);
  assertEquals(compareGroups(device, stored).lost.map(({ number }) => number), [1, 2]);
});

Deno.test("a start that cannot read a creation record keeps it for the next one", async () => {
  const machine = new Machine();
  await machine.create(machine.process(), 3);
  machine.device.crash("lost");
  const failing = new DiskLayer(machine.process());
  const open = failing.open.bind(failing);
  failing.open = (path, mode) => {
    if (path.startsWith("creations/")) machine.device.failReads(1);
    return open(path, mode);
  };
  assertThrows(() => openDataDirectory(failing, opening), TrilogError, "input/output error");
  machine.check("after a read error");
});

Deno.test("a failed sync of a new replica is permanent, and leaves it to its record", async () => {
  const machine = new Machine();
  const { disk, logs } = await machine.create(machine.process(), 3);
  machine.device.failSyncs(1);
  const segment = firstSegmentPath(1);
  assertThrows(() => disk.rename(`${groupDirectory(1)}/reserve`, `${segment}.x`), TrilogError);
  assertThrows(() => logs[0].roll(), TrilogError, "input/output error");
  assert(disk.exists(creationMarker(1)));
  machine.device.crash("lost");
  machine.check("after a failed sync");
});
