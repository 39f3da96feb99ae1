/**
 * This module loads the functions of Windows for which Deno has no API. Handles and addresses are
 * passed as integers, because Deno's pointer objects need the permission to load libraries at every
 * use, and most commands give that permission up when they start.
 */

import { TrilogError } from "../errors.ts";
import { OS } from "./deno_os.ts";

const KERNEL32 = {
  AssignProcessToJobObject: { parameters: ["usize", "usize"], result: "i32" },
  CloseHandle: { parameters: ["usize"], result: "i32" },
  CreateDirectoryW: { parameters: ["buffer", "buffer"], result: "i32" },
  CreateFileW: {
    parameters: ["buffer", "u32", "u32", "buffer", "u32", "u32", "usize"],
    result: "usize",
  },
  CreateJobObjectW: { parameters: ["usize", "usize"], result: "usize" },
  GetCurrentProcess: { parameters: [], result: "usize" },
  GetProcessTimes: { parameters: ["usize", "buffer", "buffer", "buffer", "buffer"], result: "i32" },
  OpenProcess: { parameters: ["u32", "i32", "u32"], result: "usize" },
  QueryInformationJobObject: {
    parameters: ["usize", "i32", "buffer", "u32", "usize"],
    result: "i32",
  },
  SetConsoleCtrlHandler: { parameters: ["usize", "i32"], result: "i32" },
  SetInformationJobObject: { parameters: ["usize", "i32", "buffer", "u32"], result: "i32" },
  TerminateJobObject: { parameters: ["usize", "u32"], result: "i32" },
} as const;

const ADVAPI32 = {
  ConvertStringSecurityDescriptorToSecurityDescriptorW: {
    parameters: ["buffer", "u32", "buffer", "usize"],
    result: "i32",
  },
  CopySid: { parameters: ["u32", "buffer", "usize"], result: "i32" },
  GetFileSecurityW: { parameters: ["buffer", "u32", "buffer", "u32", "buffer"], result: "i32" },
  GetTokenInformation: { parameters: ["usize", "i32", "buffer", "u32", "buffer"], result: "i32" },
  OpenProcessToken: { parameters: ["usize", "u32", "buffer"], result: "i32" },
} as const;

const NTDLL = {
  NtResumeProcess: { parameters: ["usize"], result: "i32" },
  NtSuspendProcess: { parameters: ["usize"], result: "i32" },
} as const;

export type Win32 = Deno.DynamicLibrary<
  typeof KERNEL32 & typeof ADVAPI32 & typeof NTDLL
>["symbols"];

let loaded: Win32 | null = null;

/** Loads the libraries now if this system needs them, so that the permission can be revoked. */
export function loadSystemLibraries(): void {
  if (OS === "windows" && mayLoad()) win32();
}

/** Throws `usage` if this process never had the permission to load libraries. */
export function win32(): Win32 {
  if (loaded === null && !mayLoad()) {
    const reason = "Deno does not permit it. Run trilog with --allow-ffi";
    throw new TrilogError("usage", `Cannot load the system libraries of Windows: ${reason}`);
  }
  return loaded ??= {
    ...Deno.dlopen("kernel32.dll", KERNEL32).symbols,
    ...Deno.dlopen("advapi32.dll", ADVAPI32).symbols,
    ...Deno.dlopen("ntdll.dll", NTDLL).symbols,
  };
}

function mayLoad(): boolean {
  return Deno.permissions.querySync({ name: "ffi" }).state === "granted";
}

/** Returns text as UTF-16 with a terminating zero. */
export function wide(text: string): Uint16Array<ArrayBuffer> {
  return Uint16Array.from({ length: text.length + 1 }, (_, at) => text.charCodeAt(at) || 0);
}

/** Calls `use` with a handle of a process. Returns false if the process cannot be opened. */
export function withProcess(
  pid: number,
  access: number,
  use: (process: bigint) => boolean,
): boolean {
  const process = win32().OpenProcess(access, 0, pid);
  if (process === 0n) return false;
  try {
    return use(process);
  } finally {
    win32().CloseHandle(process);
  }
}
