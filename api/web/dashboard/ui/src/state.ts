import type { Problem, Row } from "./types"

/** What is wrong with a master in the list; the lower the rank, the worse. */
export interface State { rank: number; text: string; kind: string; down?: boolean }

/** Codes in the words of the list; any other stands for itself. */
const names: Record<string, string> = { master_down: "down", master_silent: "unresponsive", failover_blocked: "cannot fail over", instance_silent: "replica down" }

/** The state of a master in a few words, or else its worst problem. */
export function stateOf(m: Row, p: Problem | undefined): State {
  if (m.held !== null) return { rank: 0, text: "held", kind: "bad" }
  if (m.moving !== null) return p?.code === "failover_stuck" ? { rank: 1, text: "failover stuck", kind: "bad" } : { rank: 2, text: "switching", kind: "busy" }
  switch (m.status) {
    case "odown": return { rank: 1, text: "down", kind: "bad" }
    case "sdown": return { rank: 3, text: `${m.votes} of ${m.quorum} down votes`, kind: p && !p.settling ? "bad" : "busy" }
    case "auth_rejected": return { rank: 4, text: "auth failed", kind: "bad" }
    case "unknown": return { rank: 5, text: "never reached", kind: "bad" }
  }
  if (p) {
    const down = p.code === "master_down"
    return { rank: down ? 1 : p.settling ? 7 : 6, text: names[p.code] ?? p.code.replaceAll("_", " "), kind: p.settling ? "busy" : "bad", down }
  }
  if (m.paused !== null) return { rank: 8, text: "paused", kind: "busy" }
  if (m.down > 0) return { rank: 9, text: "replica down", kind: "busy" }
  if (m.replicas === 0) return { rank: 10, text: "no replica", kind: "busy" }
  return { rank: 11, text: "ok", kind: "good" }
}
