/**
 * PURE. This module generates completion scripts for bash, zsh and fish from the command
 * declarations. The scripts fetch the names of topics, groups and brokers on demand by running
 * `trilog completions --names KIND`.
 */

import type { Command } from "./command.ts";
import { type Completion, type Flag, spellingsOf } from "./flags.ts";
import { COMMON_FLAGS } from "./parse.ts";

export const SHELLS = ["bash", "zsh", "fish"] as const;
export type Shell = typeof SHELLS[number];

/** Returns the script that a shell sources to complete `trilog` command lines. */
export function completionScript(shell: Shell, commands: readonly Command[]): string {
  const nodes = flatten(commands);
  if (shell === "bash") return bashScript(nodes);
  return shell === "zsh" ? zshScript(nodes) : fishScript(nodes);
}

/** A node in the tree of commands. */
interface Node {
  /** The command names after `trilog`, separated by spaces. The path is empty for the root. */
  readonly path: string;
  readonly children: readonly Command[];
  readonly flags: readonly (readonly [name: string, flag: Flag])[];
  /** The allowed values of the first positional argument. */
  readonly choices: readonly string[];
  /** The source of other completions for the first positional argument. */
  readonly completion: Completion | null;
}

function flatten(commands: readonly Command[]): Node[] {
  const nodes: Node[] = [{
    path: "",
    children: commands,
    flags: [["help", COMMON_FLAGS.help], ["version", COMMON_FLAGS.version]],
    choices: [],
    completion: null,
  }];
  const visit = (command: Command, parentPath: string) => {
    const path = parentPath === "" ? command.name : `${parentPath} ${command.name}`;
    const [first] = Object.entries(command.positionals ?? {});
    const flags = Object.entries<Flag>({ ...command.flags, ...COMMON_FLAGS });
    nodes.push({
      path,
      children: command.subcommands ?? [],
      flags: flags.flatMap(([name, flag]) =>
        spellingsOf(name, flag).map((one) => [one, flag] as const)
      ),
      choices: first?.[1].choices ?? [],
      completion: first?.[1].completion ?? null,
    });
    for (const child of command.subcommands ?? []) visit(child, path);
  };
  for (const command of commands) visit(command, "");
  return nodes;
}

/** The completions of a value, which are a fixed list, file names, or names from the cluster. */
type Values = readonly string[] | Completion;

function valuesOf(flag: Flag): Values | null {
  if (flag.type === "choice") return flag.choices;
  return flag.completion ?? (flag.type === "path" ? "file" : null);
}

/** Returns a shell command that prints all names of one kind, or nothing if no manager responds. */
function namesCommand(kind: Completion): string {
  return `trilog completions --names ${kind} 2>/dev/null`;
}

/**
 * Builds the `case` branches for bash and zsh. The branches store the current command path in the
 * shell variable named `variable`. `offer` returns the shell code that completes a value.
 */
function branches(nodes: readonly Node[], variable: string, offer: (values: Values) => string) {
  const pathBranches = nodes.filter((node) => node.path !== "").map((node) =>
    `      ${bashQuoted(node.path)}) ${variable}=$next ;;`
  );
  const values = nodes.flatMap((node) =>
    node.flags.flatMap(([name, flag]) => {
      const pattern = bashQuoted(`${node.path} --${name}`);
      const values = valuesOf(flag);
      if (values !== null) return [`    ${pattern}) ${offer(values)}; return ;;`];
      return flag.type === "boolean" ? [] : [`    ${pattern}) return ;;`];
    })
  );
  const positionals = nodes.flatMap(({ path, completion }) =>
    completion === null ? [] : [`    ${bashQuoted(path)}) ${offer(completion)} ;;`]
  );
  return { steps: pathBranches, values, positionals };
}

/**
 * Returns a script that finds the deepest command typed so far and offers its flags and arguments.
 */
function bashScript(nodes: readonly Node[]): string {
  const { steps: pathBranches, values, positionals } = branches(nodes, "path", (values) => {
    if (values === "file") return "_trilog_files";
    const words = typeof values === "string"
      ? `"$(${namesCommand(values)})"`
      : bashQuoted(values.join(" "));
    return `COMPREPLY=($(compgen -W ${words} -- "$current"))`;
  });
  const offers = nodes.map((node) => {
    const flags = node.flags.map(([name]) => `--${name}`).join(" ");
    const words = [...node.children.map((child) => child.name), ...node.choices].join(" ");
    return `    ${bashQuoted(node.path)}) words=${bashQuoted(words)} flags=${bashQuoted(flags)} ;;`;
  });
  return `# bash completion of trilog: eval "$(trilog completions bash)"
_trilog_files() {
  compopt -o default 2>/dev/null && return
  # bash 3.2, which macOS has, lacks compopt.
  local file
  while IFS= read -r file; do
    [[ -d $file ]] && file=$file/
    printf -v file %q "$file"
    COMPREPLY[\${#COMPREPLY[@]}]=$file
  done < <(compgen -f -- "$current")
}
_trilog() {
  local current=\${COMP_WORDS[COMP_CWORD]} previous=\${COMP_WORDS[COMP_CWORD-1]}
  local path= next word words flags
  COMPREPLY=()
  for word in "\${COMP_WORDS[@]:1:COMP_CWORD-1}"; do
    [[ $word == -- ]] && return
    next=\${path:+$path }$word
    case $next in
${pathBranches.join("\n")}
    esac
  done
  case "$path $previous" in
${values.join("\n")}
  esac
  case $path in
${offers.join("\n")}
  esac
  if [[ $current == -* ]]; then
    COMPREPLY=($(compgen -W "$flags" -- "$current"))
    return
  fi
  COMPREPLY=($(compgen -W "$words" -- "$current"))
  case $path in
${positionals.join("\n")}
  esac
}
complete -F _trilog trilog
`;
}

function bashQuoted(text: string): string {
  return `'${text.replaceAll("'", `'\\''`)}'`;
}

/** Returns a script that works like the bash script, and also shows descriptions. */
function zshScript(nodes: readonly Node[]): string {
  const { steps: pathBranches, values, positionals } = branches(nodes, "place", (values) => {
    if (values === "file") return "_files";
    if (typeof values === "string") return `compadd -- \${(f)"$(${namesCommand(values)})"}`;
    return `compadd -- ${values.map(bashQuoted).join(" ")}`;
  });
  const offers = nodes.map((node) => {
    const flags = node.flags.map(([name, flag]) => zshItem(`--${name}`, flag.help));
    const children = node.children.map((child) => zshItem(child.name, child.summary));
    const choices = node.choices.map((choice) => zshItem(choice, ""));
    return `    ${bashQuoted(node.path)})
      flags=(${flags.join(" ")})
      words_here=(${[...children, ...choices].join(" ")}) ;;`;
  });
  return `#compdef trilog
# zsh completion of trilog: source <(trilog completions zsh)
_trilog() {
  local place= next word
  local -a flags words_here
  for word in "\${(@)words[2,CURRENT-1]}"; do
    [[ $word == -- ]] && return
    next=\${place:+$place }$word
    case $next in
${pathBranches.join("\n")}
    esac
  done
  case "$place \${words[CURRENT-1]}" in
${values.join("\n")}
  esac
  case $place in
${offers.join("\n")}
  esac
  if [[ \${words[CURRENT]} == -* ]]; then
    _describe -o flag flags
  else
    _describe command words_here
    case $place in
${positionals.join("\n")}
    esac
  fi
}
compdef _trilog trilog
`;
}

function zshItem(name: string, help: string): string {
  return bashQuoted(`${name.replaceAll(":", "\\:")}:${help.replaceAll(":", "\\:")}`);
}

function fishScript(nodes: readonly Node[]): string {
  const lines = nodes.flatMap((node) => {
    const condition = `-n ${fishQuoted(`__trilog_at ${fishQuoted(node.path)}`)}`;
    const words = [
      ...node.children.map((child) =>
        `-a ${fishQuoted(child.name)} -d ${fishQuoted(child.summary)}`
      ),
      ...node.choices.map((choice) => `-a ${fishQuoted(choice)}`),
      ...node.completion === null ? [] : [fishValues(node.completion)],
    ];
    const flags = node.flags.map(([name, flag]) => {
      const values = valuesOf(flag);
      const valueOption = flag.type === "boolean" ? "" : values === "file" ? " -r" : " -x";
      const offer = values === null ? "" : ` ${fishValues(values)}`;
      return `-l ${name}${valueOption}${offer} -d ${fishQuoted(flag.help)}`;
    });
    return [...words, ...flags].map((options) => `complete -c trilog ${condition} ${options}`);
  });
  const paths = nodes.filter(({ path }) => path !== "").map(({ path }) => fishQuoted(path));
  return `# fish completion of trilog: trilog completions fish | source
function __trilog_at
    set -l paths ${paths.join(" ")}
    set -l place ''
    for word in (commandline -opc)[2..-1]
        test "$word" = --; and return 1
        set -l next (string trim "$place $word")
        contains -- "$next" $paths; and set place $next
    end
    test "$place" = "$argv[1]"
end
complete -c trilog -f
${lines.join("\n")}
`;
}

function fishValues(values: Values): string {
  if (values === "file") return "-F";
  const words = typeof values === "string" ? `(${namesCommand(values)})` : values.join(" ");
  return `-a ${fishQuoted(words)}`;
}

function fishQuoted(text: string): string {
  return `'${text.replaceAll("\\", "\\\\").replaceAll("'", "\\'")}'`;
}
