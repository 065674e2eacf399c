import { JackdawClient } from 'jackdaw-client'

let queries = 0
const queryDatabase = async () => ({ orders: 42, query: ++queries })

// Each client stands for one process of an application.
const clients = Array.from({ length: 10 }, () => new JackdawClient({ addresses: ['localhost:6379'] }))
const options = { refreshMs: 10_000, missingTtlMs: 5000 }
const reports = await Promise.all(clients.map((cache) => cache.getOrCompute('report', 60_000, queryDatabase, options)))
console.log(reports.length, reports[0].orders, queries) // 10 42 1

for (const cache of clients) await cache.close()
