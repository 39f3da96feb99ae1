/** The libraries have no terminal, so they print through the console, which a program can redirect. */

export function printToStderr(line: string): void {
  console.error(line);
}
