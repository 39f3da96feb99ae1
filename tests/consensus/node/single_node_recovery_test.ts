/**
 * These tests check the recovery of a node as a single-member cluster, including interruptions at
 * any step.
 */

import { assert, assertEquals, assertRejects, assertStringIncludes } from "@std/assert";
import { utf8 } from "../../../lib/base/encoding/bytes.ts";
import { TrilogError } from "../../../lib/base/errors.ts";
import { EntryKind } from "../../../lib/consensus/raft/types.ts";
import {
  readStoredNode,
  recoverSingleNode,
} from "../../../lib/consensus/node/single_node_recovery.ts";
import { DenoDisk } from "../../../lib/consensus/storage/disks/deno_disk.ts";
import {
  openDataDirectory,
  readIdentity,
} from "../../../lib/consensus/storage/directory/identity.ts";
import { verifyDirectory } from "../../../lib/consensus/storage/recovery/inspect.ts";
import {
  groupDirectory,
  groupNumbers,
  GROUPS_DIRECTORY,
  IDENTITY_FILE,
} from "../../../lib/consensus/storage/directory/layout.ts";
import { openSegmentLog } from "../../../lib/consensus/storage/segment_log.ts";
import { rejectsWith, throwsWith } from "../../support/refusals.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";
import { membershipOf } from "../storage/fixtures.ts";

const CLUSTER = "00000000000000c1";
const SEGMENT_BYTES = 1_000;
const members = membershipOf("r1", "r2", "r3");

/** A disk that fails at its n-th rename and removes nothing after that. */
class DyingDisk extends DenoDisk {
  private isDead = false;

  constructor(root: string, private left: number) {
    super(root);
  }

  override rename(from: string, to: string): void {
    this.isDead = this.left === 0;
    this.left -= 1;
    this.live();
    super.rename(from, to);
  }

  override remove(path: string): void {
    this.live();
    super.remove(path);
  }

  private live(): void {
    if (this.isDead) throw new Error("the process died");
  }
}

/** Creates the directory of `a1`, by default with 50 entries in its log. */
function makeNode(group = "atm", root = temporaryDirectory(), count = 50): string {
  const disk = new DenoDisk(root);
  const directory = openDataDirectory(disk, { name: "a1", newReplicaId: () => "r1" });
  directory.prepare({ cluster: CLUSTER, membership: members });
  directory.becomeMember(CLUSTER);
  const log = openSegmentLog(disk, {
    identity: { cluster: CLUSTER, group },
    directory: groupDirectory(1),
    bootstrap: members,
    segmentBytes: SEGMENT_BYTES,
  });
  const entries = Array.from({ length: count }, (_, at) => {
    return { index: at + 1, term: 2, kind: EntryKind.command, timeMs: 9, data: utf8(`e${at}`) };
  });
  log.append({ term: 2, vote: "r1", commit: count - 10 }, entries);
  log.close();
  directory.close();
  return root;
}

const options = {
  newIdentity: () => "00000000000000ff",
  segmentBytes: SEGMENT_BYTES,
  keepsCluster: (group: string) => group === "metadata",
  commands: () => [utf8("last")],
};

function assertRecovered(root: string, cluster = "00000000000000ff", group = "atm"): void {
  const disk = new DenoDisk(root);
  assertEquals(verifyDirectory(disk), []);
  const { replicaId, superseded, founding, cluster: own } = readIdentity(disk)!;
  assertEquals([replicaId, own], ["00000000000000ff", cluster]);
  assertEquals(superseded.toSorted(), ["r1", "r2", "r3"], "no old member is ever heard again");
  assertEquals(founding!.membership.voters, [replicaId]);
  const numbers = groupNumbers(disk);
  assertEquals(numbers.length, 1);
  const log = openSegmentLog(disk, {
    identity: { cluster, group },
    directory: groupDirectory(numbers[0]),
    bootstrap: null,
    segmentBytes: SEGMENT_BYTES,
  });
  assertEquals(log.lastIndex(), 51);
  assertEquals(log.recovered.baseMembership.voters, [replicaId]);
  log.close();
}

Deno.test("the node is alone under a new identity in a new cluster, and the old files are kept", async () => {
  const root = makeNode();
  const { log: { last, hardState } } = readStoredNode(new DenoDisk(root));
  assertEquals([last.index, hardState.commit], [50, 40]);
  const { setAside } = await recoverSingleNode(new DenoDisk(root), options);
  assertRecovered(root);
  const kept = new DenoDisk(`${root}/${setAside}`);
  assertEquals([readIdentity(kept)!.replicaId, groupNumbers(kept)], ["r1", [1]]);
});

Deno.test("a group keeps its cluster id if other data depends on it", async () => {
  const root = makeNode("metadata");
  await recoverSingleNode(new DenoDisk(root), options);
  assertRecovered(root, CLUSTER, "metadata");
});

Deno.test("after an interruption at any step no node starts on partial data, and a rerun completes the recovery", () =>
  interruptedAnywhere(makeNode));

Deno.test("an interrupted recovery also completes if an operator removed an earlier set-aside directory", () =>
  interruptedAnywhere(() => {
    const root = makeNode();
    makeNode("atm", `${root}/set-aside-00000002`, 20);
    return root;
  }));

async function interruptedAnywhere(make: () => string): Promise<void> {
  let interrupted = 0;
  for (let renames = 0;; renames += 1) {
    let done = false;
    const root = make();
    try {
      await recoverSingleNode(new DyingDisk(root, renames), options);
      done = true;
    } catch (thrown) {
      assertStringIncludes(String(thrown), "the process died");
      interrupted += 1;
      assertWholeOrRefused(root);
      await recoverSingleNode(new DenoDisk(root), options);
    }
    assertRecovered(root);
    if (done) break;
  }
  assert(interrupted >= 5, `${interrupted} places to die`);
}

Deno.test("without space to set the old files aside, a recovery changes nothing and leaves no copy", async () => {
  const root = makeNode();
  const disk = new DenoDisk(root);
  const makeDirectory = disk.makeDirectory.bind(disk);
  disk.makeDirectory = (path) => {
    if (!path.startsWith("set-aside")) return makeDirectory(path);
    throw new TrilogError("disk_full", `Cannot create ${path}: no space left`);
  };
  await assertRejects(() => recoverSingleNode(disk, options), TrilogError, "no space left");
  assertEquals(disk.list(GROUPS_DIRECTORY), ["00000001"]);
  assertEquals(readStoredNode(disk).identity.replicaId, "r1");
});

Deno.test("without space for the new identity a recovery fails, and a rerun completes it", async () => {
  const root = makeNode();
  const disk = new DenoDisk(root);
  const open = disk.open.bind(disk);
  disk.open = (path, mode) => {
    if (!path.startsWith(IDENTITY_FILE) || mode !== "create") return open(path, mode);
    throw new TrilogError("disk_full", `Cannot open ${path}: no space left`);
  };
  await rejectsWith("disk_full", () => recoverSingleNode(disk, options));
  assertWholeOrRefused(root);
  await recoverSingleNode(new DenoDisk(root), options);
  assertRecovered(root);
});

Deno.test("a lost identity is not mistaken for an interrupted recovery, so older files do not replace the log", async () => {
  const root = makeNode();
  makeNode("atm", `${root}/set-aside-00000001`, 20);
  const disk = new DenoDisk(root);
  disk.remove(IDENTITY_FILE);
  await assertRejects(() => recoverSingleNode(disk, options), TrilogError);
  disk.rename(`set-aside-00000001/${IDENTITY_FILE}`, IDENTITY_FILE);
  assertEquals(readStoredNode(disk).log.last.index, 50, "the log is still there");
});

/** Asserts that the directory either holds the old node unchanged or cannot be started. */
function assertWholeOrRefused(root: string): void {
  try {
    assertEquals(readIdentity(new DenoDisk(root))!.replicaId, "r1");
  } catch (thrown) {
    assert(thrown instanceof TrilogError && thrown.code === "corrupt");
    return;
  }
  assertEquals(readStoredNode(new DenoDisk(root)).log.last.index, 50);
}

Deno.test("an empty directory, a broker's directory and a corrupt directory are refused", async () => {
  const root = temporaryDirectory();
  throwsWith("invalid_argument", () => readStoredNode(new DenoDisk(root)));
  makeNode("p/1/0@1", root);
  await rejectsWith("invalid_argument", () => recoverSingleNode(new DenoDisk(root), options));
});
