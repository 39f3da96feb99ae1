/**
 * This module declares the parts of the browser API that the page uses. Deno's types have no DOM,
 * and adding the DOM library would change the types of the rest of the program.
 */

export interface PageElement {
  textContent: string | null;
  readonly tagName: string;
  readonly value: string;
  readonly dataset: Record<string, string>;
  focus(): void;
  getBoundingClientRect(): { left: number; top: number; width: number; height: number };
  setPointerCapture(pointer: number): void;
}

export interface PageEvent {
  readonly target: PageElement;
  readonly currentTarget: PageElement;
  preventDefault(): void;
}

export interface PointerInput extends PageEvent {
  readonly clientX: number;
  readonly clientY: number;
  readonly pointerId: number;
  readonly shiftKey: boolean;
}

export interface KeyInput extends PageEvent {
  readonly key: string;
  readonly ctrlKey: boolean;
  readonly metaKey: boolean;
  readonly altKey: boolean;
}

interface Browser {
  readonly document: {
    readonly documentElement: PageElement;
    getElementById(id: string): PageElement | null;
  };
  readonly location: { hash: string; readonly href: string };
  readonly history: { replaceState(state: null, unused: "", url: string): void };
  readonly navigator: { readonly clipboard?: { writeText(text: string): Promise<void> } };
  readonly localStorage: {
    getItem(name: string): string | null;
    setItem(name: string, value: string): void;
  };
  matchMedia(query: string): { readonly matches: boolean };
  requestAnimationFrame(run: (nowMs: number) => void): number;
  addEventListener(type: "hashchange", run: () => void): void;
  addEventListener(type: "keydown", run: (event: KeyInput) => void): void;
}

export const browser = globalThis as unknown as Browser;
