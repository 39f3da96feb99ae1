/** These tests check that tar archives are graded like zip files, whichever program wrote them. */

import { assertEquals, assertMatch } from "@std/assert";
import { join } from "@std/path";
import { zipSync } from "fflate";
import { Buffer } from "node:buffer";
import { gzipSync } from "node:zlib";
import { copySubmission, submissionsIn } from "../../../lib/course/grade/submissions.ts";
import { readFiles } from "../../../lib/course/languages/deno_files.ts";
import { temporaryDirectory } from "../../support/surroundings.ts";

const BLOCK = 512;
const TYPES = { file: "0", hardLink: "1", symlink: "2", folder: "5", pax: "x", longName: "L" };
const GNU_MAGIC = "ustar  \0";
const RAFT = "export function make() {}\n";
const LONG = "a folder with a long name ".repeat(5).trim();

/** Writes the blocks by hand, so that they do not depend on the library that reads them. */
function entry(name: string, text = "", fields: Record<string, string> = {}): Buffer {
  const { type = TYPES.file, link = "", prefix = "", magic = "ustar\x0000" } = fields;
  const body = Buffer.from(text);
  const blocks = Buffer.alloc(BLOCK * (1 + Math.ceil(body.length / BLOCK)));
  const size = body.length.toString(8).padStart(11, "0");
  const header = { 0: name, 124: size, 148: " ".repeat(8), 156: type, 157: link, 257: magic };
  for (const [at, value] of Object.entries({ ...header, 345: prefix })) blocks.write(value, +at);
  const checksum = blocks.subarray(0, BLOCK).reduce((sum, byte) => sum + byte, 0);
  blocks.write(`${checksum.toString(8).padStart(6, "0")}\0`, 148);
  body.copy(blocks, BLOCK);
  return blocks;
}

function pax(key: string, value: string): Buffer {
  const record = ` ${key}=${value}\n`;
  const length = Buffer.byteLength(record);
  return entry("PaxHeader/x", `${length + `${length + 2}`.length}${record}`, { type: TYPES.pax });
}

const tarOf = (...entries: Buffer[]) => Buffer.concat([...entries, Buffer.alloc(2 * BLOCK)]);

/** Returns the copied files of each submission, or the reason why there are none. */
function copiesOf(archives: Record<string, Uint8Array>) {
  const [folder, target] = [temporaryDirectory(), temporaryDirectory()];
  for (const [name, data] of Object.entries(archives)) Deno.writeFileSync(join(folder, name), data);
  const copies = submissionsIn(folder).map((one) => {
    const copy = join(target, one.name);
    return [one.name, copySubmission(one, copy) ?? readFiles(copy, () => true)];
  });
  const copied = copies.filter(([, files]) => typeof files !== "string").map(([name]) => name);
  assertEquals([...Deno.readDirSync(target)].map(({ name }) => name).sort(), copied.sort());
  return Object.fromEntries(copies);
}

Deno.test("a tar archive is named without its extensions, and its content tells its format", () => {
  const tar = tarOf(entry("./", "", { type: TYPES.folder }), entry("./raft.ts", RAFT));
  const gzip = gzipSync(tar);
  const copies = copiesOf({
    ...{ "a.tar": tar, "b.tgz": gzip, "c.TAR.GZ": gzip, "d.tar.gz": tar, "e.zip": gzip },
    ...{ "g.zip": tar, "h.tar.gz": zipSync({ "raft.ts": Buffer.from(RAFT) }) },
    // The tar of macOS pads what it writes to a pipe.
    "f.tar (1).gz": Buffer.concat([gzip, Buffer.alloc(BLOCK)]),
  });
  assertEquals(
    copies,
    Object.fromEntries([..."abcdefgh"].map((name) => [name, { "raft.ts": RAFT }])),
  );
});

Deno.test("the latest archive of a student in a flat export is graded", () => {
  const [old, latest] = ["old", RAFT].map((text) => gzipSync(tarOf(entry("raft.ts", text))));
  const copies = copiesOf({
    ...{ "ann_1_10_lab.tar.gz": old, "ann_1_11_lab.tar-1.gz": latest },
    ...{ "bob_2_12_lab.tar.gz": old, "bob_2_13_lab-1.tar.gz": latest },
  });
  assertEquals(copies, { ann_1: { "raft.ts": RAFT }, bob_2: { "raft.ts": RAFT } });
});

Deno.test("the long names and the metadata of GNU and macOS are understood", () => {
  const path = `${LONG}/raft.ts`;
  const copies = copiesOf({
    "gnu.tar": tarOf(
      entry("././@LongLink", `${path}\0`, { type: TYPES.longName, magic: GNU_MAGIC }),
      entry(path.slice(0, 100), RAFT, { magic: GNU_MAGIC }),
    ),
    "mac.tar": tarOf(
      entry("._raft.ts", "metadata", { prefix: LONG }),
      pax("SCHILY.xattr.com.apple.provenance", "\x01\0\n="),
      entry("raft.ts", RAFT, { prefix: LONG }),
    ),
    "pax.tar": tarOf(pax("path", `é${path}`), entry("cut off", RAFT)),
  });
  assertEquals(copies, {
    gnu: { [path]: RAFT },
    mac: { [path]: RAFT },
    pax: { [`é${path}`]: RAFT },
  });
});

Deno.test("links and paths that lead outside are left out, and an appended file replaces its namesake", () => {
  const outside = ["a/../../out.ts", "a\\..\\..\\out.ts", "/a/../../out.ts", "C:/out.ts"];
  const copies = copiesOf({
    "ann.tar": tarOf(
      entry("raft.ts", "old"),
      ...outside.map((name) => entry(name, "outside")),
      ...[pax("path", "a/../../out.ts"), entry("harmless.ts", "outside")],
      entry("hard.ts", "", { type: TYPES.hardLink, link: "../bob/raft.ts" }),
      entry("up", "", { type: TYPES.symlink, link: ".." }),
      ...[entry("up/in.ts", "inside"), entry("raft.ts", RAFT)],
    ),
  });
  assertEquals(copies, { ann: { "raft.ts": RAFT, "up/in.ts": "inside" } });
});

Deno.test("a folder that was packed by its absolute path or from its sibling is graded", () => {
  const copies = copiesOf({
    "a.tar": tarOf(entry("/lab/raft.ts", RAFT)),
    "b.tar": tarOf(entry("../../lab/raft.ts", RAFT)),
    "c.zip": zipSync({ "..\\lab\\raft.ts": Buffer.from(RAFT) }),
  });
  const files = { "lab/raft.ts": RAFT };
  assertEquals(copies, { a: files, b: files, c: files });
});

Deno.test("a damaged or huge archive gets a reason, and does not affect the others", () => {
  const tar = tarOf(entry("raft.ts", RAFT.repeat(100)));
  const mebibyte = gzipSync(Buffer.alloc(2 ** 20));
  const { ann, bomb, large, empty, ...damaged } = copiesOf({
    "ann.tar": tar,
    "bomb.tgz": Buffer.concat(Array(10_000).fill(mebibyte)),
    "large.tar": tarOf(entry("raft.ts", " ".repeat(17 * 2 ** 20))),
    ...{ "cut.tar": tar.subarray(0, 2 * BLOCK), "short.tgz": gzipSync(tar).subarray(0, -9) },
    "changed.tar": Buffer.concat([Buffer.from("R"), tar.subarray(1)]),
    ...{ "empty.tar": Buffer.alloc(0), "text.tgz": gzipSync(RAFT) },
  });
  assertEquals(Object.keys(ann), ["raft.ts"]);
  assertMatch(bomb, /^the archive holds more than 256 MiB/);
  assertMatch(empty, /^the archive is empty/);
  assertMatch(large, /more than 16 MiB/);
  for (const reason of Object.values(damaged)) assertMatch(reason, /^the tar archive is damaged, /);
});
