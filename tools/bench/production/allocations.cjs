// A server loads this file for allocations.ts. The collection brings V8's trace up to date.

Deno.addSignalListener("SIGWINCH", () => {
  globalThis.gc({ type: "minor" });
  console.log("collected");
});
