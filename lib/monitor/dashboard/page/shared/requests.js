// This module holds the hook with which a view requests its data and keeps it fresh.

import { useEffect, useRef, useState } from "../preact.js";
import { callApi } from "../store.js";

/**
 * Fetches `path` now and then every `everyMs`, or only once if `everyMs` is null. Returns the last
 * response (`answer`) and the last error (`failure`). If `read` is given, it is called instead of
 * fetching `path`, and receives its own previous result. A change of `revision` causes a fetch at
 * once.
 */
export function useResponse(path, everyMs = null, read = () => callApi(path), revision = 0) {
  const [state, setState] = useState({ path, answer: null, failure: null });
  const newest = useRef(path);
  newest.current = path;
  useEffect(() => {
    let response;
    let timer = 0;
    let isCancelled = false;
    const run = async () => {
      let next;
      try {
        response = await read(response);
        next = { path, answer: response, failure: null };
      } catch (error) {
        next = { path, failure: error.message };
      }
      if (isCancelled || newest.current !== path) return;
      setState((before) => ({ ...(before.path === path ? before : { answer: null }), ...next }));
      if (everyMs !== null) timer = setTimeout(run, everyMs);
    };
    void run();
    return () => {
      isCancelled = true;
      clearTimeout(timer);
    };
  }, [path, everyMs, revision]);
  return state.path === path ? state : { answer: null, failure: null };
}
