/**
 * `deno task suite file-systems` checks on five file systems that a lone server never takes a crash or a
 * move for a copy, and that it notices a real one. It needs root, loop devices, mkfs.xfs, mkfs.btrfs and
 * bindfs, and mounts only in a namespace of its own. Arguments select file systems by name.
 */

import { join } from "@std/path";
import { type Harness, withHarness } from "../../../tools/harness/harness.ts";
import { findProgram, outputOf } from "../../../tools/harness/programs.ts";
import { enterWorkspace } from "../../../tools/harness/workspace.ts";
import { refuse } from "../../runner/arguments.ts";
import { LoneServer, type Reaction } from "./lone_server.ts";

const IN_NAMESPACE = "--in-namespace";

/** The scripts run in a folder that has the mount point `mnt`. */
interface FileSystem {
  readonly create: string;
  readonly mount: string;
  /** Whether it is on a loop device, and the server is expected to act there. */
  readonly isOnDevice: boolean;
}

function onDevice(mkfs: string): FileSystem {
  return {
    create: `truncate -s 2G image && ${mkfs} -q image`,
    mount: "mount -o loop image mnt",
    isOnDevice: true,
  };
}

const FILE_SYSTEMS: Record<string, FileSystem> = {
  ext4: onDevice("mkfs.ext4"),
  xfs: onDevice("mkfs.xfs"),
  btrfs: onDevice("mkfs.btrfs"),
  overlay: {
    create: "mkdir lower upper work",
    mount: "mount -t overlay -o lowerdir=lower,upperdir=upper,workdir=work overlay mnt",
    isOnDevice: false,
  },
  fuse: { create: "mkdir source", mount: "bindfs source mnt", isOnDevice: false },
};

interface Event {
  readonly stop: "kill" | "terminate";
  /** The script that runs while the server is stopped. `remount` is defined for it. */
  readonly script: string;
  readonly needsDevice?: boolean;
}

const REPLACE = "rm -r mnt/data && mv mnt/new mnt/data && remount";
const EVENTS: Record<string, Event> = {
  "kill -9": { stop: "kill", script: "true" },
  "kill -9, remount": { stop: "kill", script: "remount" },
  // The image of a mounted file system lacks what has not been synced.
  "power failure": {
    stop: "kill",
    script: "cp --sparse=always image failed && umount mnt && mv failed image && attach",
    needsDevice: true,
  },
  "kill -9, mv, chown": {
    stop: "kill",
    script: "mv mnt/data mnt/new && chown -R 0:0 mnt/new && mv mnt/new mnt/data && remount",
  },
  "clean stop, move": { stop: "terminate", script: `cp -a mnt/data mnt/new && ${REPLACE}` },
  "copy": {
    stop: "kill",
    script: "tar -C mnt -cf copy.tar data && rm -r mnt/data && tar -C mnt -xf copy.tar && remount",
  },
};

function isExpected(event: string, reaction: Reaction, { isOnDevice }: FileSystem): boolean {
  if (event === "copy") return reaction === (isOnDevice ? "jumps" : "warns");
  return reaction === "starts" || (reaction === "warns" && !isOnDevice);
}

async function tryFileSystem(harness: Harness, system: FileSystem): Promise<string[]> {
  const cwd = harness.temporaryDirectory();
  const functions = `attach() { ${system.mount}; }; remount() { umount mnt && attach; }`;
  const shell = (script: string) => outputOf(["sh", "-c", `${functions}; ${script}`], { cwd });
  await shell(`mkdir mnt && ${system.create} && attach`);
  harness.defer(async () => void await shell("umount mnt"));
  const [data, server] = [join(cwd, "mnt", "data"), new LoneServer(harness)];
  await server.start(data);
  await server.assertWorks();
  const cells = [];
  for (const [name, { stop, script, needsDevice }] of Object.entries(EVENTS)) {
    if (needsDevice && !system.isOnDevice) {
      cells.push("-");
      continue;
    }
    await server.process[stop]();
    await shell(script);
    const reaction = await server.start(data);
    if (name === "copy" && reaction === "warns") await server.applyRemedy(data);
    await server.assertWorks();
    cells.push(isExpected(name, reaction, system) ? reaction : `WRONG: ${reaction}`);
  }
  return cells;
}

if (Deno.args[0] !== IN_NAMESPACE) {
  const unshare = findProgram("unshare") ?? refuse("unshare is not installed");
  const script = [Deno.execPath(), "run", "-A", "--no-check", import.meta.filename!, IN_NAMESPACE];
  const child = new Deno.Command(unshare, { args: ["-m", ...script, ...Deno.args] }).spawn();
  Deno.exit((await child.status).code);
}
enterWorkspace();
const names = Deno.args.length > 1 ? Deno.args.slice(1) : Object.keys(FILE_SYSTEMS);
const printRow = (cells: string[]) => console.log(`| ${cells.join(" | ")} |`);
printRow(["file system", ...Object.keys(EVENTS)]);
let hasFailed = false;
for (const name of names) {
  const cells = await withHarness((harness) => tryFileSystem(harness, FILE_SYSTEMS[name]))
    .catch((thrown) => [`WRONG: ${thrown.message}`]);
  hasFailed ||= cells.some((cell) => cell.startsWith("WRONG"));
  printRow([name, ...cells]);
}
Deno.exit(hasFailed ? 1 : 0);
