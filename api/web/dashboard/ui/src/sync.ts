// Texts about synchronous mode. They match those of sentinelctl.

import type { Address, Explanation, Failover, Master } from "./types"
import { at, loss } from "./format"

const noAcknowledgedLoss = "0 acknowledged through a proxy"
const lossOutsidePromise = "unknown, outside the promise of synchronous mode"

const entry = (m: Master, a: Address | null) => m.sync_set?.replicas.find(r => at(r.address) === at(a))

const isMember = (m: Master, a: Address | null) => entry(m, a)?.joining === false && !entry(m, a)?.unsuitable

/** Describes the state of a replica in the in-sync set. */
export function membership(m: Master, a: Address): string {
  const r = entry(m, a)
  if (!r) return "Not in the in-sync set."
  if (r.joining) return "Joining the in-sync set."
  return r.unsuitable ? "In the in-sync set, but unsuitable: it may skip writes." : "Member of the in-sync set."
}

/** Describes the writes that a failover would lose now. */
export function predictedLoss(m: Master, x: Explanation): string {
  if (!m.sync_set) return loss(x.predicted_loss_kind, x.predicted_loss_bytes)
  return isMember(m, x.winner) ? noAcknowledgedLoss : lossOutsidePromise
}

/** Returns a sentence to append if a planned failover is outside the promise, and otherwise "". */
export function promiseWarning(m: Master, planned: Failover | null | undefined): string {
  if (!m.sync_set || !planned || isMember(m, planned.to)) return ""
  return " The new master is not a suitable member of the in-sync set, so this failover is outside the promise of synchronous mode."
}
