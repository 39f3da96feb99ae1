/** This module lists the facilities that only some systems have. */

import { OS } from "./deno_os.ts";

export const SYSTEM_HAS = {
  /**
   * One process can send another a signal that it may handle. On Windows, only the console raises
   * signals, and sending one ends the process at once.
   */
  signals: OS !== "windows",
  /** Files are executable by their mode, and scripts name their interpreter after `#!`. */
  shebangs: OS !== "windows",
  /** The shells pipe and save text as plain lines. Those of Windows add CR, or write UTF-16. */
  plainLines: OS !== "windows",
  cgroups: OS === "linux",
  /** `LD_PRELOAD` replaces functions of the C library. */
  preloading: OS === "linux",
  tmpfs: OS === "linux",
} as const;
