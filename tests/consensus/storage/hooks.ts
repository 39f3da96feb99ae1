/** This helper lets a test observe the calls of a disk or another object, or make them fail. */

import {
  type Disk,
  type DiskFile,
  FileInUseError,
  NoDescriptorError,
} from "../../../lib/consensus/storage/disks/disk.ts";

type Method = (...args: never[]) => unknown;

/**
 * Calls `hook` before each call of a method, so that an error from the hook fails the call. Returns
 * a function that removes the hook.
 */
export function before<Name extends string, T extends Record<Name, Method>>(
  target: T,
  name: Name,
  hook: (...args: Parameters<T[Name]>) => void,
): () => void {
  const original = target[name];
  const hooked = (...args: Parameters<T[Name]>) => {
    hook(...args);
    return original.apply(target, args);
  };
  Object.assign(target, { [name]: hooked });
  return () => target[name] = original;
}

/** Calls `prepare` for each file that is opened from now on and whose path includes `part`. */
export function onOpened(
  disk: Disk,
  part: string,
  prepare: (file: DiskFile, path: string, mode: string) => void,
): () => void {
  const { open } = disk;
  disk.open = (path, mode) => {
    const file = open.call(disk, path, mode);
    if (path.includes(part)) prepare(file, path, mode);
    return file;
  };
  return () => disk.open = open;
}

/** A simulated shortage of file descriptors, which counts the calls that it refuses. */
export class Shortage {
  refused = 0;

  constructor(public isOn: boolean) {}

  failIfActive(operation: string, path: string): void {
    if (!this.isOn) return;
    this.refused += 1;
    throw new NoDescriptorError(operation, path, null);
  }
}

/** Makes opening files with this suffix in this mode fail from now on. */
export function refuseOpens(disk: Disk, refusedMode: string, ending: string): Shortage {
  const shortage = new Shortage(true);
  before(disk, "open", (path, mode) => {
    if (mode === refusedMode && path.endsWith(ending)) shortage.failIfActive("open", path);
  });
  return shortage;
}

/** Makes synchronous syncs fail during the shortage, for files that are opened from now on. */
export function refuseSyncs(disk: Disk): Shortage {
  const shortage = new Shortage(false);
  onOpened(
    disk,
    "",
    (file, path) => before(file, "syncNow", () => shortage.failIfActive("sync", path)),
  );
  return shortage;
}

/** Refuses a call for the matching paths, as Windows does, until the result is called. */
export function holdFiles(disk: Disk, call: "rename" | "remove", paths: RegExp): () => void {
  return before(disk, call, (path) => {
    if (paths.test(path) && disk.exists(path)) throw new FileInUseError(call, path, null);
  });
}
