// Formats values for display, using the same terms as sentinelctl.
import type { Address, ClusterNode, Failover, Pause, Step, Vote } from "./types"

export const at = (a: Address | null) => (a ? (a.host.includes(":") ? `[${a.host}]` : a.host) + ":" + a.port : "")

/** Joins a number and its unit with a non-breaking space. */
const unit = (n: number | string, of: string) => `${n}\u00a0${of}`

export const span = (ms: number) =>
  ms < 1000 ? unit(Math.round(ms), "ms") : ms < 60_000 ? unit((ms / 1000).toFixed(1), "s") : ms < 3_600_000 ? unit(Math.floor(ms / 60_000), "min")
    : ms < 86_400_000 ? unit(Math.floor(ms / 3_600_000), "h") : unit(Math.floor(ms / 86_400_000), "days")

export const bytes = (n: number | null) =>
  n === null || n < 0 ? "unknown" : n < 10_000 ? unit(n, "B") : n < 10_000_000 ? unit((n / 1e3).toFixed(1), "kB") : unit((n / 1e6).toFixed(1), "MB")

/**
 * Converts an enum value to a word by removing its prefix: FAILOVER_KIND_PLANNED becomes planned.
 */
export const word = (value: string, prefix: string) => value.replace(prefix, "").toLowerCase().replaceAll("_", "-")

const causes: Record<string, string> = {
  CAUSE_REFUSED: "connection refused", CAUSE_RESET: "connection reset", CAUSE_AUTH: "authentication failed", CAUSE_ERROR: "error reply",
}

/** Describes which nodes consider an instance down, and why. */
export const seenDown = (votes: Vote[]) => `Seen as down by ${votes.map(v => `${v.node_id} (${causes[v.cause] ?? word(v.cause, "CAUSE_")})`).join(", ")}`

const clock = new Intl.DateTimeFormat(undefined, {
  month: "short", day: "numeric", hour: "2-digit", minute: "2-digit", second: "2-digit", hourCycle: "h23", timeZoneName: "short",
})

export const time = (t: string | null) => (t ? clock.format(new Date(t)) : "")

/** Describes a pause or hold: who set it, when and why. */
export const by = (p: Pause) =>
  `${p.actor && `by ${p.actor} `}since ${time(p.since)}${p.until ? `, until ${time(p.until)}` : ""}: ${p.reason || "no reason given"}`

/**
 * Describes how many bytes a failover lost. It avoids "at least 0 B", which would suggest no loss.
 */
export function loss(kind: string, n: number | null): string {
  switch (kind) {
    case "LOSS_KIND_EXACT": return bytes(n)
    case "LOSS_KIND_LOWER_BOUND": return n ? `at least ${bytes(n)}` : "unknown"
    case "LOSS_KIND_UNKNOWN": return "unknown"
  }
  return ""
}

export const count = (n: number, what: string) => `${n.toLocaleString("en")} ${what}${n === 1 ? "" : "s"}`

const steps: Record<string, string> = { fence: "connect to", pause: "pause writes", level: "caught up", move: "close clients", save: "save configuration" }

export const stepName = (s: Step) => steps[s.name] ?? s.name

/** Returns the detail that the leader recorded for a step. */
export const stepDetail = (s: Step) => s.detail || (s.name === "fence" ? "also disconnects any previous leader, so that only the current leader can reconfigure the instance" : "")

export const isOpen = (f: Failover) => f.outcome === "FAILOVER_OUTCOME_UNSPECIFIED"

/** Names the kind of a failover. A planned one, which loses no writes, is a switchover. */
export const kindOf = (f: Failover) => (f.kind === "FAILOVER_KIND_PLANNED" ? "switchover" : f.kind === "FAILOVER_KIND_FORCED" ? "forced failover" : "failover") + (f.drill ? " (drill)" : f.failback ? " (failback)" : "")

/** Formats the time from the decision until the master switch, as in sentinelctl history. */
export const took = (f: Failover) => (f.switched_at ? span(Date.parse(f.switched_at) - Date.parse(f.begun_at)) : "")

export const isLost = (n: ClusterNode) => n.heard === false || n.role === null
