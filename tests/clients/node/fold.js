// Folds History.WatchChanges from revision 0, and compares the fold after each batch with Objects.List at that revision, from
// the .proto files alone. When its input ends, it compares the fold with the present, too, and prints its counts as JSON.
// Usage: node fold.js PROTO_DIR IP:PORT,IP:PORT
const assert = require('node:assert/strict')
const { setTimeout: sleep } = require('node:timers/promises')
const grpc = require('@grpc/grpc-js')
const loader = require('@grpc/proto-loader')

const [protoDir, addresses] = process.argv.slice(2)
const files = ['dynamic', 'history'].map(name => `holdfast/v1/${name}.proto`)
const options = { includeDirs: [protoDir], longs: Number, defaults: true }
const { v1 } = grpc.loadPackageDefinition(loader.loadSync(files, options)).holdfast
const servers = addresses.split(',').map(address => {
  const settings = { 'grpc.initial_reconnect_backoff_ms': 100, 'grpc.max_reconnect_backoff_ms': 500, 'grpc.enable_http_proxy': 0 }
  const connect = Service => new Service(address, grpc.credentials.createInsecure(), settings)
  return { objects: connect(v1.Objects), history: connect(v1.History) }
})
const HIDDEN = '‹hidden›'
const counts = { compared: 0, resumed: 0, changes: {} }

function mayRepeat({ code, metadata }) {
  const { UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, UNKNOWN, INTERNAL } = grpc.status
  const isBroken = [CANCELLED, UNKNOWN, INTERNAL].includes(code) && !metadata.get('holdfast-reason').length
  return isBroken || code === UNAVAILABLE || code === DEADLINE_EXCEEDED
}

// Calls a method of Objects, at one server after another.
async function call(turn, method, request) {
  for (;; turn++, await sleep(20)) {
    const { promise, resolve } = Promise.withResolvers()
    servers[turn % servers.length].objects[method](request, { deadline: Date.now() + 10000 }, (...result) => resolve(result))
    const [error, reply] = await promise
    if (!error) return reply
    if (!mayRepeat(error)) throw error
  }
}

// Whole batches and bookmarks from revision 0 on. After a failure, the watch continues at the next server.
async function* batches(turn, request) {
  for (let sinceRevision = 0; ; turn++, counts.resumed++, await sleep(100)) {
    const replies = servers[turn % servers.length].history.WatchChanges({ ...request, sinceRevision })
    const silence = setTimeout(() => replies.cancel(), 7000)
    try {
      let parts = []
      for await (const reply of replies) {
        silence.refresh()
        parts.push(reply)
        if (reply.hasMore) continue
        sinceRevision = reply.revision
        yield { revision: reply.revision, events: parts.flatMap(part => part.events), changes: parts.flatMap(part => part.changes) }
        parts = []
      }
      if (request.untilRevision) return
    } catch (error) {
      if (!mayRepeat(error)) throw error
    } finally {
      clearTimeout(silence)
      replies.cancel()
    }
  }
}

const keyOf = ({ apiVersion, kind, metadata }) => `${apiVersion} ${kind} ${metadata.namespace ?? ''}/${metadata.name}`

function apply(fold, { type, kind, namespace, name, json }) {
  const key = `${kind} ${namespace}/${name}`
  assert.equal(fold.has(key), type !== 'ADDED', `${type} ${key}`)
  if (type === 'DELETED') fold.delete(key)
  else fold.set(key, JSON.parse(json))
  const types = counts.changes[kind] ??= {}
  types[type] = (types[type] ?? 0) + 1
}

// The objects of all kinds, and the revisions of the replies. Without `at`, those of the present.
async function listAll(turn, at) {
  const { items } = await call(turn, 'ListKinds', { at })
  // Events that are derived from the log are not in the stream. The first version of a kind is its preferred one.
  const served = items.filter(({ kind, verbs }) => verbs.includes('list') && kind !== 'Event')
  const versions = Map.groupBy(served, ({ apiVersion, kind }) => `${apiVersion.replace(/[^/]*$/, '')}${kind}`)
  const objects = []
  const revisions = new Set()
  await Promise.all(versions.values().map(async ([{ apiVersion, kind }]) => {
    let continueToken = ''
    do {
      const page = await call(turn, 'List', { apiVersion, kind, at, continueToken })
      objects.push(...page.items.map(item => JSON.parse(item.json)))
      revisions.add(page.revision)
      continueToken = page.continueToken
    } while (continueToken)
  }))
  return { objects, revisions: [...revisions] }
}

function compare(folded, listed, revision) {
  const [left, right] = [folded, listed].map(objects => new Map(objects.map(object => [keyOf(object), object])))
  for (const key of new Set([...left.keys(), ...right.keys()])) {
    assert.deepEqual({ revision, key, object: left.get(key) }, { revision, key, object: right.get(key) })
  }
  counts.compared++
}

async function compareWithPast(folded, revision) {
  const { objects, revisions } = await listAll(counts.compared, { revision })
  assert.deepEqual(revisions.filter(other => other !== revision), [])
  compare(folded, objects, revision)
}

function withoutSecrets(object) {
  if (object.kind !== 'Secret') return object
  const hide = (values, text) => Object.keys(values ?? {}).forEach(key => values[key] = text)
  hide(object.data, Buffer.from(HIDDEN).toString('base64'))
  hide(object.metadata.annotations, HIDDEN)
  return object
}

async function main() {
  const fold = new Map()
  const log = []
  let comparisons = Promise.resolve()
  let present
  let isOver = false
  process.stdin.on('end', () => isOver = true).resume()

  for await (const batch of batches(0, {})) {
    if (batch.events.length || batch.changes.length) {
      const before = log.at(-1)?.revision ?? 0
      assert.deepEqual(batch.events.map(event => event.revision), Array.from({ length: batch.revision - before }, (_, n) => before + 1 + n))
      batch.changes.forEach(change => apply(fold, change))
      log.push(batch)
      // The comparisons may lag, so that the watch is at the present when its server is killed.
      const folded = [...fold.values()]
      comparisons = comparisons.then(() => compareWithPast(folded, batch.revision))
    }
    // The lists of the present count only if the cluster did not change between them.
    if (isOver && !(present?.revisions.length === 1 && present.revisions[0] >= batch.revision)) present = await listAll(0)
    if (present?.revisions.length === 1 && present.revisions[0] === batch.revision) break
  }
  await comparisons
  const { revision } = log.at(-1)
  compare([...fold.values()], present.objects.map(withoutSecrets), revision)

  // By now the servers have restarted, so they read these batches from their disks.
  for (const turn of servers.keys()) {
    const again = await Array.fromAsync(batches(turn, { untilRevision: revision }))
    assert.deepEqual(again.filter(batch => batch.events.length), log)
  }
  console.log(JSON.stringify({ revision, batches: log.length, ...counts }))
}

main().then(() => process.exit(0))
