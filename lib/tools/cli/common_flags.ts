/** PURE. Flags that several commands share, so that they read and behave alike. */

import { FIRST_LEVEL, HIGHEST_LEVEL } from "../../base/levels.ts";
import type { FlagValues } from "./flags.ts";

/** Managers that a client asks first. */
export const bootstrapFlags = {
  bootstrap: {
    type: "addresses",
    default: "127.0.0.1:9001,127.0.0.1:9002,127.0.0.1:9003",
    env: "TRILOG_BOOTSTRAP",
    help: "managers to ask; others are learnt from them",
  },
} as const;

/** Flags of servers and clients alike. */
const sharedSecurityFlags = {
  tokenFile: {
    type: "path",
    env: "TRILOG_TOKEN_FILE",
    help: "file with the cluster's token; clients may have the one for clients",
  },
  tlsCa: {
    type: "path",
    env: "TRILOG_TLS_CA",
    help: "connect by TLS to servers whose certificates this authority signed (or: system)",
  },
} as const;

/** Flags by which a client logs in as a user. */
export const loginFlags = {
  user: { type: "string", env: "TRILOG_USER", help: "user to log in as" },
  passwordFile: {
    type: "path",
    env: "TRILOG_PASSWORD_FILE",
    help: "file whose first line is the user's password; blanks at its end do not count",
  },
} as const;

/** Flags of everything that connects as a client. */
export const securityFlags = { ...sharedSecurityFlags, ...loginFlags } as const;

/** Flags of everything that asks the queue's managers. */
export const queueFlags = { ...bootstrapFlags, ...securityFlags } as const;
export type QueueFlags = FlagValues<typeof queueFlags>;

/** Flags of `manager`, `atm` and `kv`: nodes that replicate one group. */
export const memberFlags = {
  takeoverAfter: {
    type: "duration",
    default: "60s",
    help: "silence after which an empty server at another address takes the name of one",
  },
} as const;

/** Flags of `manager`, `broker`, `atm` and `kv` alike. */
export const nodeFlags = {
  advertise: {
    type: "address",
    help: "address that others dial (default: that in --peers, or where it listens)",
  },
  raftHeartbeat: { type: "duration", default: "50ms", help: "beat of a leader to its followers" },
  electionTimeout: {
    type: "duration",
    default: "300ms",
    help: "silence after which a follower campaigns",
  },
  maxLevel: {
    type: "integer",
    min: FIRST_LEVEL,
    max: HIGHEST_LEVEL,
    help: "highest level to take part in: keeps the way back to an older trilog open",
  },
  logLevel: {
    type: "choice",
    choices: ["debug", "info", "warn", "error"],
    default: "info",
    help: "least level that is logged",
  },
  logFormat: {
    type: "choice",
    choices: ["text", "json"],
    default: "text",
    help: "form of a log line on stderr",
  },
  ...sharedSecurityFlags,
  tlsCert: { type: "path", help: "serve TLS, with the certificate in this file" },
  tlsKey: { type: "path", help: "the certificate's key; SIGHUP reads both again" },
  insecure: {
    type: "boolean",
    help: "allow listening outside loopback without a token, and secrets that others may read",
  },
} as const;

/** Of commands that read a log: they end where it ends, or go on. */
export const followFlag = {
  type: "boolean",
  help: "wait for more messages at the end",
} as const;
