// The requests of a command: its dry run, and the request that confirms exactly that dry run.
import type { Address, Failover, Master } from "./types"

/** A command, with its request and the options that the user can choose. */
export interface Order {
  name: string
  title: string
  request: Record<string, unknown>
  /** The fields of the form: the replica to promote, or a duration and a reason. */
  promotes?: boolean
  lasts?: boolean
  /** Describes the force option, which is offered if the command is refused for this reason. */
  force?: { refusal: string; text: string }
  /** Describes the effect of the command, based on the node's response to a dry run. */
  says: (answer: Answer, m: Master) => string
}

/** The values of the form. */
export interface Choices { to: Address | undefined; force: boolean; reason: string; durationMs: string }

/** The fields of the responses to commands that the page uses. */
export interface Answer {
  changed: boolean
  operation_id?: string
  failover?: Failover | null
  warnings?: string[]
  expected_pause_ms?: number | null
}

export const chosen = (f: Failover) => f.candidates.find(c => c.chosen)

function requestOf(order: Order, { to, force, reason, durationMs }: Choices): Record<string, unknown> {
  return { ...order.request, ...(to && { to }), ...(order.lasts && { reason, durationMs }), ...(force && { force }) }
}

export const dryRun = (order: Order, choices: Choices) => ({ ...requestOf(order, choices), validateOnly: true })

/**
 * Returns the request that does what the dry run showed, or is refused. It reuses the operation ID of the dry run, so
 * the cluster acts once however often it is sent.
 */
export function confirmation(order: Order, choices: Choices, plan: Answer): Record<string, unknown> {
  const request = requestOf(order, choices)
  const f = plan.failover
  if (!f) return request
  // The user has accepted an objection to the replica only if the preview showed one.
  const eligibleOnly = !choices.to || !chosen(f)?.detail
  return { ...request, expectedMaster: f.from, to: f.to, requestId: plan.operation_id, ...(order.name === "failover" && { eligibleOnly }) }
}
