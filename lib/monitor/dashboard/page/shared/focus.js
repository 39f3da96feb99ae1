// A control that is removed or disabled takes the keyboard's focus with it. The focus then moves to
// the nearest element around that control, so that no view has to restore it.

/** The last focused control outside a dialog, followed by the elements around it. */
let path = [];
let focusedRoute = null;

const route = () => location.hash.split("?")[0];

export const focusView = () => document.querySelector("main")?.focus({ preventScroll: true });

function restoreFocus() {
  const [control, ...around] = path;
  if (control === undefined || (control.isConnected && !control.disabled)) return;
  if (![document.body, control].includes(document.activeElement)) return;
  if (document.querySelector("dialog[open]") !== null) return;
  const nearest = around.find((element) => element.closest?.("main") && element.isConnected);
  if (nearest === undefined || route() !== focusedRoute) return focusView();
  if (!nearest.hasAttribute("tabindex")) {
    nearest.tabIndex = -1;
    nearest.addEventListener("blur", () => nearest.removeAttribute("tabindex"), { once: true });
  }
  nearest.focus({ preventScroll: true });
}

export function keepFocus() {
  addEventListener("focusin", (event) => {
    if (event.target.closest("dialog") !== null) return;
    [path, focusedRoute] = [event.composedPath(), route()];
  });
  const changes = { subtree: true, childList: true, attributeFilter: ["disabled"] };
  new MutationObserver(restoreFocus).observe(document.body, changes);
}
