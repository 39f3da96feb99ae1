/** Ways for a test to watch the calls of a disk or another object, or to make them fail. */

import {
  type Disk,
  type DiskFile,
  NoDescriptorError,
} from "../../../lib/consensus/storage/disk.ts";

type Method = (...args: never[]) => unknown;

/** Calls `hook` before each call of a method, which throws what it throws. The result ends that. */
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

/** Gives `prepare` each file that is opened from now on and whose path includes `part`. */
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

/** A lack of descriptors, which counts the calls that it refuses. */
export class Shortage {
  refused = 0;

  constructor(public isOn: boolean) {}

  strike(act: string, path: string): void {
    if (!this.isOn) return;
    this.refused += 1;
    throw new NoDescriptorError(act, path, null);
  }
}

/** From now on no file with that ending can be opened in that mode. */
export function refuseOpens(disk: Disk, refusedMode: string, ending: string): Shortage {
  const shortage = new Shortage(true);
  before(disk, "open", (path, mode) => {
    if (mode === refusedMode && path.endsWith(ending)) shortage.strike("open", path);
  });
  return shortage;
}

/** Files that are opened from now on cannot be synced at once, when the shortage is switched on. */
export function refuseSyncs(disk: Disk): Shortage {
  const shortage = new Shortage(false);
  onOpened(disk, "", (file, path) => before(file, "syncNow", () => shortage.strike("sync", path)));
  return shortage;
}
