// An autoscaler, a deployer with rollback, and caches, from the .proto files alone. ../test_under_faults.py says what it reads
// and prints. Usage: node operator.js PROTO_DIR IP:PORT,IP:PORT
const { randomUUID } = require('node:crypto')
const readline = require('node:readline')
const { setTimeout: sleep } = require('node:timers/promises')
const grpc = require('@grpc/grpc-js')
const loader = require('@grpc/proto-loader')

const [protoDir, addresses] = process.argv.slice(2)
const files = ['statefulsets', 'pods', 'configs', 'history'].map(name => `holdfast/v1/${name}.proto`)
const options = { includeDirs: [protoDir], longs: Number, defaults: true, oneofs: true }
const { v1 } = grpc.loadPackageDefinition(loader.loadSync(files, options)).holdfast
const channel = new grpc.Channel(`ipv4:${addresses}`, grpc.credentials.createInsecure(), {
  'grpc.service_config': '{"loadBalancingConfig": [{"round_robin": {}}]}',
  'grpc.max_reconnect_backoff_ms': 1000,
  'grpc.enable_http_proxy': 0,
})
const [sets, pods, configs, history] = [v1.StatefulSets, v1.Pods, v1.Configs, v1.History]
  .map(Service => new Service('', grpc.credentials.createInsecure(), { channelOverride: channel }))
const namespace = 'node'
let isOver = false

function mayRepeat({ code, metadata }) {
  const { UNAVAILABLE, DEADLINE_EXCEEDED, CANCELLED, UNKNOWN, INTERNAL } = grpc.status
  const isBroken = [CANCELLED, UNKNOWN, INTERNAL].includes(code) && !metadata.get('holdfast-reason').length
  return isBroken || code === UNAVAILABLE || code === DEADLINE_EXCEEDED
}

async function call(service, method, request) {
  for (;; await sleep(100)) {
    const [error, reply] = await new Promise(resolve =>
      service[method](request, { deadline: Date.now() + 3000 }, (...answer) => resolve(answer)))
    if (!error) return reply
    if (!mayRepeat(error)) throw error
  }
}

// The id is drawn once, so every attempt has the same.
const change = (method, request) => call(sets, method, { namespace, requestId: randomUUID(), ...request })

// The objects of a kind by "namespace/name", kept up to date in the background.
function cache(kind, service, list) {
  const cached = { objects: new Map(), revision: 0 }
  async function listAll() {
    const objects = new Map()
    let revision = 0, continueToken = ''
    do {
      const page = await call(service, list, { limit: 5, continueToken })
      page.items.forEach(object => objects.set(`${object.metadata.namespace}/${object.metadata.name}`, object))
      revision ||= page.revision
      continueToken = page.continueToken
    } while (continueToken)
    Object.assign(cached, { objects, revision })
  }
  async function watch() {
    const replies = history.Watch({ kinds: [kind], sinceRevision: cached.revision, withObjects: true })
    const silence = setTimeout(() => replies.cancel(), 7000)
    try {
      for await (const reply of replies) {
        silence.refresh()
        for (const watched of reply.objects) {
          const key = `${watched.namespace}/${watched.name}`
          if (watched.gone) cached.objects.delete(key)
          else cached.objects.set(key, watched[watched.object])
        }
        cached.revision = reply.revision
      }
    } catch (error) {
      if (error.code === grpc.status.OUT_OF_RANGE) await listAll()
      else if (!mayRepeat(error)) throw error
    } finally {
      clearTimeout(silence)
    }
  }
  listAll().then(async () => { for (;; await sleep(100)) await watch() })
  return cached
}

async function autoscale() {
  const maps = cache('ConfigMap', configs, 'ListConfigMaps')
  for (let replicas = 1; !isOver; await sleep(100)) {
    const wanted = Number(maps.objects.get('default/load')?.data.replicas ?? replicas)
    if (wanted !== replicas) {
      replicas = wanted
      console.log(`scaled ${(await change('Scale', { name: 'web', replicas })).revision} ${replicas}`)
    }
  }
}

// A held pod is not the fault of the image, so that is waited for.
async function isRolledOut() {
  for (let movingAt = Date.now(); Date.now() < movingAt + 3000; await sleep(200)) {
    const { state, why } = await call(sets, 'RolloutStatus', { namespace, name: 'app' })
    if (state === 'Done') return true
    if (state !== 'Stuck' || why.reason !== 'NotReady') movingAt = Date.now()
  }
  return false
}

async function deploy() {
  for (let number = 1; !isOver; number++) {
    const image = `${number % 2 ? 'nginx' : 'broken'}:${number}`
    console.log(`deployed ${(await change('SetImage', { name: 'app', images: { main: image } })).revision} ${image}`)
    if (!await isRolledOut()) {
      console.log(`undone ${(await change('RolloutUndo', { name: 'app' })).revision} ${image}`)
      while (!await isRolledOut());
    }
  }
}

async function main() {
  const caches = [cache('Pod', pods, 'List'), cache('StatefulSet', sets, 'List')]
  const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]()
  await Promise.all([autoscale(), deploy(), lines.next().then(({ done }) => done ? process.exit(1) : isOver = true)])
  console.log('stopped')
  const revision = Number((await lines.next()).value)
  while (caches.some(cached => cached.revision < revision)) await sleep(100)
  for (const [key, object] of caches.flatMap(cached => [...cached.objects])) {
    console.log(`cached ${key} ${object.metadata.resourceVersion} ${object.status.readyReplicas ?? 0}`)
  }
  process.exit(0)
}

main()
