/**
 * This module lets the reader choose a language for all tabs of the site. The choice is an attribute
 * of the document, and the style sheet shows the panels that match it.
 */

const STORAGE_KEY = "trilog-language";
const ARROWS: Readonly<Record<string, number>> = {
  ArrowLeft: -1,
  ArrowRight: 1,
};

/** This script runs before the page is drawn, so that no other language appears first. */
export const RESTORE_LANGUAGE =
  `document.documentElement.dataset.language = localStorage.getItem("${STORAGE_KEY}") ?? ""`;

function tabsOf(list: Element): HTMLButtonElement[] {
  return [...list.querySelectorAll("button")];
}

/** Marks the chosen language in each group, or the group's first if it lacks that language. */
export function markSelectedTabs(): void {
  for (const list of document.querySelectorAll(".tabs > [role=tablist]")) {
    const tabs = tabsOf(list);
    const { language } = document.documentElement.dataset;
    const selected = tabs.find(({ value }) => value === language) ?? tabs[0];
    for (const tab of tabs) {
      tab.setAttribute("aria-selected", String(tab === selected));
      tab.tabIndex = tab === selected ? 0 : -1;
    }
  }
}

function choose(tab: HTMLButtonElement): void {
  const { top } = tab.getBoundingClientRect();
  document.documentElement.dataset.language = tab.value;
  localStorage.setItem(STORAGE_KEY, tab.value);
  markSelectedTabs();
  // The groups above this one have changed their heights.
  scrollBy(0, tab.getBoundingClientRect().top - top);
  tab.focus({ preventScroll: true });
}

export function listenToTabs(): void {
  const tabOf = ({ target }: Event) =>
    target instanceof Element ? target.closest<HTMLButtonElement>(".tabs [role=tab]") : null;
  addEventListener("click", (event) => {
    const tab = tabOf(event);
    if (tab !== null) choose(tab);
  });
  addEventListener("keydown", (event) => {
    const tab = tabOf(event);
    if (tab === null || !(event.key in ARROWS)) return;
    const tabs = tabsOf(tab.parentElement!);
    choose(tabs.at((tabs.indexOf(tab) + ARROWS[event.key]) % tabs.length)!);
  });
}
