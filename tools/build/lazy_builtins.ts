/**
 * This module rewrites the bundled program so that it loads Node's built-in modules when it first
 * calls them. Deno evaluates such a module when it is imported, and one of them takes as long as
 * Deno's own start. Most commands import several and call none.
 *
 * The sources keep their ordinary imports, so that type checks and other bundlers can follow them.
 */

import process from "node:process";

/** The bundler writes a comment with each module's path, and then the imports that it has kept. */
const MODULE_HEAD = /^\/\/ \S+\.[jt]s\n(?:import .*;\n)+/gm;
const BUILTIN_IMPORT = /^import (?:\{ (.*) \}|\* as (\w+)) from "(node:[\w/]+)";$/gm;
const PROCESS_IMPORT = /^import (process\d*) from "node:process";\n/gm;

function loaded(module: string): string {
  return `globalThis.process.getBuiltinModule("${module}")`;
}

/** Returns a function that replaces itself with the real one, or null if that would not be equal. */
function lazyFunction(binding: string, module: string, program: string): string | null {
  const [name, local = name] = binding.split(" as ");
  const isFunction = /^[a-z]/.test(name) &&
    typeof Reflect.get(process.getBuiltinModule(module)!, name) === "function";
  const hasPropertyRead = new RegExp(`(?<![\\w./])${local}\\.\\w`).test(program);
  if (!isFunction || hasPropertyRead) return null;
  return `var ${local} = (...args) => (${local} = ${loaded(module)}.${name})(...args);`;
}

function lazyNamespace(local: string, module: string): string {
  const target = loaded(module);
  const traps = `get: (_, key) => ${target}[key], has: (_, key) => key in ${target}`;
  return `var ${local} = new Proxy({}, { ${traps} });`;
}

/** An import of a class or of another value stays as it is, and so loads its module at once. */
function withLazyImports(head: string, program: string): string {
  return head.replace(BUILTIN_IMPORT, (line, bindings: string, namespace, module: string) => {
    if (namespace !== undefined) return lazyNamespace(namespace, module);
    const functions = bindings.split(", ").map((one) => lazyFunction(one, module, program));
    return functions.includes(null) ? line : functions.join("\n");
  });
}

/** Returns the text of a bundled file that loads built-in modules on demand. */
export function withLazyBuiltins(program: string): string {
  const aliases: string[] = [];
  const text = program.replace(MODULE_HEAD, (head) => {
    // Deno loads `node:process` when the global variable is first read.
    const rest = head.replace(PROCESS_IMPORT, (_, alias) => (aliases.push(alias), ""));
    return withLazyImports(rest, program);
  });
  return aliases.filter((alias) => alias !== "process")
    .reduce(
      (text, alias) => text.replace(RegExp(`\\b${alias}\\b`, "g"), "globalThis.process"),
      text,
    );
}
