/** This module creates and checks the secrets and directories that other users must not access. */

import { utf8 } from "../encoding/bytes.ts";
import { AccessLists } from "./deno_access_lists.ts";
import { fileSystem } from "./deno_file_system.ts";
import { OS } from "./deno_os.ts";
import type { PrivateFiles } from "./deno_private_file_types.ts";

/** The permission bits for a file's group and for other users. */
const GROUP_AND_OTHER_BITS = 0o077;
const GROUP_READ_BIT = 0o040;
const OTHER_WRITE_BIT = 0o002;

const permissionBits: PrivateFiles = {
  createDirectory: (path) => Deno.mkdirSync(path, { recursive: true, mode: 0o700 }),
  createFile: (path) =>
    Deno.openSync(path, { read: true, write: true, createNew: true, mode: 0o600 }),
  whyReadable(path) {
    const { uid, mode } = Deno.statSync(path);
    // Kubernetes mounts secrets in this way. A process that is not root reads them through its group.
    const allowed = uid === 0 && Deno.uid() !== 0 ? GROUP_READ_BIT : 0;
    if (mode === null || (mode & GROUP_AND_OTHER_BITS & ~allowed) === 0) return null;
    return `others may read it (chmod 600 ${path})`;
  },
  whyWritable(path) {
    const { uid, mode } = Deno.statSync(path);
    if (uid !== null && uid !== 0 && uid !== Deno.uid()) return "it belongs to another user";
    if (mode === null || (mode & OTHER_WRITE_BIT) === 0) return null;
    return `others may write to it (chmod 700 ${path}, or use a subdirectory of it)`;
  },
};

let accessLists: AccessLists | null = null;

export function privateFiles(): PrivateFiles {
  return OS === "windows" ? accessLists ??= new AccessLists() : permissionBits;
}

/** Writes a private file that must not exist yet, and syncs it. A failure leaves no partial file. */
export function writeSecretFile(path: string, text: string): void {
  const bytes = utf8(text);
  const file = privateFiles().createFile(path);
  try {
    for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
    fileSystem.sync(file, "Keep secrets on a local disk");
  } catch (thrown) {
    Deno.removeSync(path);
    throw thrown;
  } finally {
    file.close();
  }
}
