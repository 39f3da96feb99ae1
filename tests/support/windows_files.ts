/**
 * This helper gives Deno's synchronous file functions Windows's rules and errors, for the code that
 * does not use the simulated disk. lib/verify/sim/disk/windows_rules.ts lists the rules.
 */

import { resolve, SEPARATOR } from "@std/path";
import { FileSystem } from "../../lib/base/platform/deno_file_system.ts";
import { stubMethods } from "./surroundings.ts";

const denied = () => new Deno.errors.PermissionDenied("Access is denied. (os error 5)");
const notShared = () => new Error("The file is being used by another process. (os error 32)");
const locked = () => new Error("Another process has locked a portion of the file. (os error 33)");

export class WindowsFiles extends FileSystem {
  /** The time that has passed in waits, which take no real time. */
  nowMs = 0;
  private readonly handles = new Map<Deno.FsFile, string>();
  private readonly locks = new Map<Deno.FsFile, string>();
  private readonly scans = new Map<string, { untilMs: number; isExclusive: boolean }>();
  private readonly stubs: Disposable;

  constructor() {
    super("windows");
    const { openSync, renameSync, removeSync, readTextFileSync, statSync } = Deno;
    this.stubs = stubMethods(Deno, {
      openSync: (path: string, options: Deno.OpenOptions = { read: true }) => {
        if (this.isScanned(path) && this.scans.get(resolve(path))?.isExclusive) throw notShared();
        const isDirectory = !options.create && !options.createNew && statSync(path).isDirectory;
        const access = isDirectory && Deno.build.os !== "windows" ? { read: true } : options;
        return this.watched(openSync(path, access), resolve(path), options);
      },
      readTextFileSync: (path: string) => {
        if ([...this.locks.values()].includes(resolve(path))) throw locked();
        return readTextFileSync(path);
      },
      renameSync: (from: string, to: string) => {
        if (this.isScanned(from) || this.isScanned(to)) throw notShared();
        const open = [...this.handles.values(), ...this.scanned()];
        if (open.some((path) => isBelow(path, from))) throw denied();
        renameSync(from, to);
      },
      removeSync: (path: string, options?: Deno.RemoveOptions) => {
        if (this.isScanned(path) || this.scanned().some((held) => isBelow(held, path))) {
          throw notShared();
        }
        removeSync(path, options);
      },
    });
  }

  /** Lets a scanner hold a file. An exclusive one does not even let others open it. */
  scan(path: string, forMs: number, isExclusive = false): void {
    this.scans.set(resolve(path), { untilMs: this.nowMs + forMs, isExclusive });
  }

  override block(durationMs: number): void {
    this.nowMs += durationMs;
  }

  [Symbol.dispose](): void {
    this.stubs[Symbol.dispose]();
  }

  private scanned(): string[] {
    return [...this.scans].filter(([, { untilMs }]) => untilMs > this.nowMs).map(([path]) => path);
  }

  private isScanned(path: string): boolean {
    return this.scanned().includes(resolve(path));
  }

  private watched(file: Deno.FsFile, path: string, options: Deno.OpenOptions): Deno.FsFile {
    const before = (method: string, check: () => void) => {
      const call = file[method].bind(file);
      file[method] = (...values: unknown[]) => (check(), call(...values));
    };
    this.handles.set(file, path);
    for (const method of ["readSync", "writeSync"]) {
      before(method, () => {
        if ([...this.locks].some(([other, held]) => other !== file && held === path)) {
          throw locked();
        }
      });
    }
    for (const method of ["sync", "syncSync", "syncDataSync"]) {
      before(method, () => {
        if (!options.write) throw denied();
      });
    }
    for (const method of ["close", Symbol.dispose]) {
      before(method, () => [this.handles.delete(file), this.locks.delete(file)]);
    }
    const tryLock = file.tryLockSync.bind(file);
    file.tryLockSync = (isExclusive) => {
      const isLocked = tryLock(isExclusive);
      if (isLocked && isExclusive) this.locks.set(file, path);
      return isLocked;
    };
    return file;
  }
}

function isBelow(path: string, directory: string): boolean {
  return path.startsWith(resolve(directory) + SEPARATOR);
}
