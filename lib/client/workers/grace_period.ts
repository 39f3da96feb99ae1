/** PURE. This module decides how long running jobs may continue after their worker is told to stop. */

/**
 * Kubernetes kills a container 30 seconds after SIGTERM, unless its pod asks for more. This leaves a
 * worker five seconds to release its jobs, which would otherwise lose an attempt.
 */
const KUBERNETES_GRACE_MS = 25_000;

/** Returns the default grace period in a pod of Kubernetes, and null elsewhere. */
export function kubernetesGraceMs(
  environment: (name: string) => string | undefined,
): number | null {
  return environment("KUBERNETES_SERVICE_HOST") ? KUBERNETES_GRACE_MS : null;
}
