// The live list of all instances. The node sends it only while the page of instances is open.
import { at } from "./format"
import type { Address } from "./types"

/** InstanceSummary in proto/sentinel/v1. A value is null if it is unknown or not current. */
export interface InstanceSummary {
  master: string
  address: Address
  zone: string
  role: string
  state: string
  maintenance: boolean
  lag_bytes: number | null
  keys: number | null
  used_memory_bytes: number | null
  max_memory_bytes: number | null
  clients: number | null
  release: string | null
}

/** instancesUpdate in instances.go. */
export interface InstancesUpdate { reset: boolean; changed: InstanceSummary[] | null; removed: string[] | null }

/** An instance in the list, with the key that searches match against. It is updated in place. */
export interface Listed extends InstanceSummary { key: string }

export const inventory = {
  /** The instances, sorted by host and port. It is null until the node has sent them. */
  list: null as Listed[] | null,
  /** Incremented whenever the instances change. */
  version: 0,
}

const byAddress = new Map<string, Listed>()
const natural = new Intl.Collator("en", { numeric: true })

export function forgetInstances() {
  byAddress.clear()
  inventory.list = null
}

export function takeInstances(u: InstancesUpdate) {
  if (u.reset) forgetInstances()
  let reorder = u.reset || !!u.removed
  for (const address of u.removed ?? []) byAddress.delete(address)
  for (const s of u.changed ?? []) {
    const address = at(s.address)
    const key = [s.master, address, s.zone, roleOf(s), s.state, s.maintenance ? "maintenance" : "", s.release ?? ""].join(" ").toLowerCase()
    const old = byAddress.get(address)
    if (old) Object.assign(old, s, { key })
    else { byAddress.set(address, { ...s, key }); reorder = true }
  }
  if (reorder) {
    const hosts = new Map<string, Listed[]>()
    for (const i of byAddress.values()) {
      if (!hosts.has(i.address.host)) hosts.set(i.address.host, [])
      hosts.get(i.address.host)!.push(i)
    }
    inventory.list = [...hosts].sort(([a], [b]) => natural.compare(a, b))
      .flatMap(([, instances]) => instances.sort((a, b) => a.address.port - b.address.port))
  }
  inventory.version++
}

export const roleOf = (s: InstanceSummary) => (s.role === "ROLE_MASTER" ? "master" : "replica")
