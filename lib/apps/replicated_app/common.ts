/**
 * This module declares the commands that every application has. They concern its nodes and the
 * terminal.
 */

import type { Attempts } from "../../consensus/node/attempts.ts";
import type { Backend } from "../../consensus/node/backends.ts";
import {
  changeMember,
  MEMBER_USAGE,
  memberChangeText,
  memberLines,
  memberStateText,
  parseMemberChange,
  statusLines,
} from "../../consensus/node/member_commands.ts";
import type { MemberChange, MemberState, NodeStatus } from "../../consensus/node/protocol.ts";
import { explainMembers } from "../../consensus/diagnosis/member_contacts.ts";
import { findingLines } from "../../consensus/diagnosis/format_findings.ts";
import type { ResponseView, Usage } from "./command.ts";
import {
  heal,
  isolate,
  type IsolationRequest,
  type IsolationResponse,
} from "./isolation_commands.ts";
import type { GroupFinding } from "../../consensus/diagnosis/catalog.ts";

export type CommonRequest =
  | IsolationRequest
  | { readonly op: "member"; readonly change: MemberChange }
  | { readonly op: "members" | "status" | "explain" | "help" | "quit" };

/** The help entry for one command. */
export interface HelpLine {
  readonly command: string;
  readonly usage: string;
  readonly summary: string;
}

export type CommonResponse =
  | IsolationResponse
  | { readonly kind: "status"; readonly status: NodeStatus }
  | { readonly kind: "member"; readonly state: MemberState }
  | { readonly kind: "explain"; readonly findings: readonly GroupFinding[] }
  | { readonly kind: "help"; readonly commands: readonly HelpLine[] }
  | { readonly kind: "done" };

interface CommonCommand<Args, Result> extends Usage<Args> {
  readonly response: { readonly view: ResponseView<Result, Args, unknown> };
}

type ResponseOf<Kind> = Extract<CommonResponse, { kind: Kind }>;

/** Declares a command without arguments. `text` describes it in words that can follow "Cannot". */
function withoutArguments<Kind>(
  { usage, summary, text }: Readonly<Record<"usage" | "summary" | "text", string>>,
  view: ResponseView<ResponseOf<Kind>, object, unknown>,
): CommonCommand<object, ResponseOf<Kind>> {
  return { usage, summary, read: () => ({}), text: () => text, response: { view } };
}

const members = withoutArguments<"status">(
  { usage: "members", summary: "list all nodes", text: "read the members" },
  { lines: ({ status }) => memberLines(status), json: ({ status: { members } }) => ({ members }) },
);

const member: CommonCommand<{ readonly change: MemberChange }, ResponseOf<"member">> = {
  usage: MEMBER_USAGE,
  summary: "change the members; give a new node as NAME=HOST:PORT",
  read: ({ args }) => ({ change: parseMemberChange(args) }),
  text: ({ change }) => memberChangeText(change),
  response: {
    view: {
      lines: ({ state }, { change }) => [memberStateText(change, state)],
      json: ({ state }, { change: { action, name } }) => ({ action, member: name, state }),
    },
  },
};

const status = withoutArguments<"status">(
  {
    usage: "status",
    summary: "show the status of this node and the others",
    text: "read the status",
  },
  {
    lines: ({ status }) => statusLines(status),
    json: ({ status: { name, ...rest } }) => ({ id: name, ...rest }),
  },
);

const explain = withoutArguments<"explain">(
  {
    usage: "explain",
    summary: "explain any problems and how to fix them",
    text: "explain the state",
  },
  {
    lines: ({ findings }) => findingLines(findings, Infinity).filter((line) => line !== ""),
    json: ({ findings }) => ({ findings }),
  },
);

const help = withoutArguments<"help">(
  { usage: "help", summary: "show this list", text: "help" },
  { lines: ({ commands }) => helpLines(commands), json: ({ commands }) => ({ commands }) },
);

const quit = withoutArguments<"done">(
  { usage: "quit", summary: "leave", text: "quit" },
  { lines: () => ["bye"], json: () => ({}) },
);

export const commonCommands = { members, member, status, explain, isolate, heal, help, quit };

/** Formats the help with one line per command and the summaries aligned. */
export function helpLines(help: readonly HelpLine[]): readonly string[] {
  const width = Math.max(...help.map(({ usage }) => usage.length)) + 3;
  return help.map(({ usage, summary }) => `${usage.padEnd(width)}${summary}`);
}

/**
 * Sends a request to the backend's node. Returns null on failure, and `attempts` then holds the
 * error.
 */
export async function queryNode(
  request: Exclude<CommonRequest, { op: "help" | "quit" } | IsolationRequest>,
  backend: Backend,
  attempts: Attempts,
): Promise<CommonResponse | null> {
  if (request.op === "member") {
    const state = await changeMember(attempts, backend, request.change);
    return state === null ? null : { kind: "member", state };
  }
  const status = await attempts.run((timeoutMs) => backend.status(timeoutMs));
  if (status === null) return null;
  if (request.op !== "explain") return { kind: "status", status };
  const findings = await explainMembers(status, backend.statusAt.bind(backend));
  return { kind: "explain", findings };
}
