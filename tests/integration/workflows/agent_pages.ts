/** The agents of `large_agents_test.ts` store these values, which `agent_worker.py` repeats. */

export const PAGES = 300;
/** An agent waits for a signal before each stage. */
export const PAGES_PER_STAGE = 50;
/** Its JSON has exactly 4 MiB, and every boundary between two chunks divides a character. */
export const LARGEST = "é".repeat(2 * 1024 * 1024 - 1);

/** Returns 50 KB of UTF-8. */
export function pageOf(page: number): string {
  return `${String(page).padStart(3, "0")} is a "page" in €, or a 📄\n`.padEnd(35).repeat(1_250);
}
