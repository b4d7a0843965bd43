// The messages that the node sends. Names and values are those of proto/sentinel/v1, as sentinelctl
// -o json prints them.

export interface Address { host: string; port: number }

/** A master in the list of all masters: row in watch.go. */
export interface Row {
  name: string
  address: string
  zone?: string
  status: "ok" | "sdown" | "odown" | "unknown" | "auth_rejected" | "unspecified"
  votes: number
  quorum: number
  replicas: number
  down: number
  maintenance: number
  epoch: number
  paused: Pause | null
  held: string | null
  moving: string | null
}

export interface Masters {
  cluster: string
  revision: number
  reset: boolean
  synced: boolean
  masters: Row[] | null
  removed: string[] | null
}

export interface Refusal { reason: string; error: string }

export interface Pause { actor: string; reason: string; since: string | null; until: string | null }

/** The worst problem of a master: problem in findings.go. */
export interface Problem { code: string; settling: boolean; clients_failing: boolean }

export interface Finding extends Problem {
  severity: string
  master: string
  affected_masters: string[]
  clients_may_fail: boolean
  text: string
  effect: string
  advice: string
  brief_advice: string
  commands: string[]
}

/** The service is unspecified if there is no master. trimFindings in findings.go omits the served masters. */
export interface Verdict {
  headline: string
  service: "SERVICE_UNSPECIFIED" | "SERVICE_SERVED" | "SERVICE_UNKNOWN" | "SERVICE_FAILING"
  unknown_masters: string[]
  failing_masters: string[]
  findings: Finding[]
  problems: number
  warnings: number
  need_operator: number
}

export interface Status {
  cluster_name: string
  revision: number
  node_id: string
  leader_node_id: string
  age_ms: number
  masters: number
  verdict: Verdict
  version: string
  uptime_ms: number
}

export interface ClusterNode {
  node_id: string
  raft_id: string
  voter: boolean
  leader: boolean
  self: boolean
  http: Address | null
  version: string
  registered: boolean
  heard: boolean | null
  last_contact_ms: number | null
  role: string | null
  lag_entries: number | null
  uptime_ms: number | null
  instances_probed: number | null
  diverged: boolean
  damaged: boolean
  drain: Pause | null
  zone: string
}

export interface Overview {
  who: { user: string; may: string[]; login: boolean }
  status: Status
  /** The findings, grouped by cause: incidentsJSON in findings.go. */
  incidents: { entries: Finding[]; more: number }
  worst: Record<string, Problem>
  nodes: { nodes: ClusterNode[] }
  failovers: { failovers: Failover[] }
}

export interface Vote { node_id: string; cause: string; since: string | null }

export interface Observation {
  down: boolean
  connected: boolean
  last_reply_age_ms: number
  info_age_ms: number
  version: string
  valkey_version: string
  offset_bytes: number
  follows: Address | null
  link_up: boolean
  lag_bytes: number
  link_down_ms: number
  tls_error: string
  last_error: string
  unsaved_data: boolean
}

export interface Instance {
  address: Address
  state: string
  votes: Vote[]
  observation: Observation | null
  maintenance: Pause | null
  quarantine: Quarantine | null
  zone: string
}

export interface Quarantine { keys: number; master_keys: number }

export interface Candidate {
  address: Address
  chosen: boolean
  rejection: string
  detail: string
  offset_bytes: number
  priority: number
  behind_bytes: number
  behind_ms: number
}

export interface Step { name: string; instance: Address | null; at_ms: number; took_ms: number; detail: string }

export interface Failover {
  operation_id: string
  master: string
  epoch: number
  kind: string
  from: Address
  to: Address
  switched: boolean
  reason: string
  votes: Vote[]
  candidates: Candidate[]
  steps: Step[]
  outcome: string
  end_reason: string
  loss_bytes: number | null
  loss_description: string
  begun_at: string
  switched_at: string | null
  actor: string
  kept_writes: string
  drill: boolean
  failback: boolean
}

export interface SyncSet { replicas: { address: Address; joining: boolean; unsuitable: boolean }[] }

export interface Master {
  name: string
  address: Address
  epoch: number
  status: string
  options: Record<string, unknown>
  instances: Instance[]
  down_votes: number
  pause: Pause | null
  hold: Pause | null
  failover: Failover | null
  sync_set: SyncSet | null
  zone: string
}

export interface Blocker { code: string; detail: string }

export interface Explanation {
  winner: Address | null
  candidates: Candidate[]
  failover_blockers: Blocker[]
  switchover_blockers: Blocker[]
  predicted_loss_kind: string
  predicted_loss_bytes: number | null
  planned_winner: Address | null
  warnings: Blocker[]
  writes_need: Address[]
}

/** options are names and values as in sentinel.conf. The ages in master are relative to now_ms. */
export interface Detail { now_ms: number; master: Master; options: [string, string][]; failovers: { failovers: Failover[] } }
