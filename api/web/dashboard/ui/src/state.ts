import type { Problem, Row } from "./types"

/** The state of a master in the list. A lower rank is more severe. */
export interface State { rank: number; text: string; kind: string; down?: boolean }

/** The verdict on the clients of one master. */
export type Service = "served" | "unknown" | "failing"

/** Labels for finding codes. Other codes are shown with spaces for underscores. */
const names: Record<string, string> = { master_down: "down", master_silent: "unresponsive", failover_blocked: "cannot fail over", instance_silent: "replica down", not_served: "failing" }

/** Returns a short description of a master's state, or otherwise of its worst problem or its verdict. */
export function stateOf(m: Row, p: Problem | undefined, service: Service): State {
  // Only failing clients are red.
  const kind = service === "failing" || p?.clients_failing ? "bad" : "busy"
  if (m.held !== null) return { rank: 1, text: "held", kind }
  if (m.moving !== null) return p?.code === "failover_stuck" ? { rank: 0, text: "failover stuck", kind } : { rank: 2, text: "switching", kind: "busy" }
  switch (m.status) {
    case "odown": return { rank: 0, text: "down", kind: "bad" }
    case "sdown": return { rank: 3, text: `${m.votes} of ${m.quorum} down votes`, kind }
    case "auth_rejected": return { rank: 4, text: "auth failed", kind }
    case "unknown": return { rank: 5, text: "never reached", kind }
  }
  const down = p?.code === "master_down"
  if (service === "failing" && !down && !p?.clients_failing) return { rank: 0, text: "failing", kind }
  if (p) {
    return { rank: down || p.clients_failing ? 0 : p.settling ? 7 : 6, text: names[p.code] ?? p.code.replaceAll("_", " "), kind, down }
  }
  if (service === "unknown") return { rank: 7, text: "unknown", kind }
  if (m.paused !== null) return { rank: 8, text: "paused", kind: "busy" }
  if (m.down > 0) return { rank: 9, text: "replica down", kind: "busy" }
  if (m.maintenance > 0) return { rank: 9, text: "maintenance", kind: "busy" }
  if (m.replicas === 0) return { rank: 10, text: "no replica", kind: "busy" }
  return { rank: 11, text: "ok", kind: "good" }
}
