// docs/kubernetes.yaml on a real control plane, and the procedures of docs/deploy.md with their commands as written.
// kube-proxy changes the firewall, so this file runs only in a new network namespace.

import assert from 'node:assert/strict'
import { rm, writeFile } from 'node:fs/promises'
import { networkInterfaces } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'

import { startProxy } from '../balancer.mjs'
import { run as runProgram } from '../programs.mjs'
import { createGuest, PATIENT, startCluster } from '../server.mjs'
import { eventually } from '../wait.mjs'
import { NAMESPACE, startControlPlane } from './control-plane.mjs'
import { deployExample, playExample } from './example.mjs'
import { Kubelet } from './kubelet.mjs'
import { blocks, doc, replace } from './manual.mjs'
import { pollAndUpgrade } from './polling.mjs'

const SET = '/apis/apps/v1/namespaces/default/statefulsets/serverv2'
const CONTROL_PLANE = { taints: [{ key: 'node-role.kubernetes.io/control-plane', effect: 'NoSchedule' }] }
const PARTITION = 'updateStrategy: { type: RollingUpdate, rollingUpdate: { partition: 3 } }'
/** Kubernetes rejects endpoints with a loopback address. */
const POD_ADDRESS = '10.244.0.1'

let plane
let volumes = 0

before(async () => {
  assert.deepEqual(networkInterfaces(), {}, 'this is not a new network namespace: run make kubernetes-test')
  await runProgram('bash', ['-ec', `ip link set lo up; ip address add ${POD_ADDRESS} dev lo; ip route add 10.96.0.0/24 dev lo src ${POD_ADDRESS}`])
  plane = await startControlPlane()
  await plane.api('POST', '/apis/storage.k8s.io/v1/storageclasses', {
    metadata: { name: 'disks', annotations: { 'storageclass.kubernetes.io/is-default-class': 'true' } },
    provisioner: 'kubernetes.io/no-provisioner',
    volumeBindingMode: 'WaitForFirstConsumer',
    allowVolumeExpansion: true,
  })
})
after(() => plane?.stop())

const list = async kind => (await plane.api('GET', `${NAMESPACE}/${kind}`)).items

/**
 * Removes everything, then adds these hosts.
 * @param {Record<string, { taints?: object[], unschedulable?: boolean, cpu?: string, zone?: string }>} hosts
 */
async function reset(hosts) {
  await plane.shell('kubectl delete statefulset,secret --all')
  await eventually('no pods', async () => {
    await plane.api('DELETE', `${NAMESPACE}/pods`, { gracePeriodSeconds: 0 })
    return (await list('pods')).length === 0
  })
  await plane.shell('kubectl delete pvc,node --all')
  for (const [name, host] of Object.entries(hosts)) await addHost(name, host)
}

/** Adds a host with volumes that only it can attach. */
async function addHost(name, { cpu = '8', zone, ...spec } = {}) {
  const capacity = { cpu, memory: '32Gi', pods: '110' }
  // Unique, so that the volumes of an earlier host with this name stay unused.
  const hostname = `${name}-${volumes}`
  const labels = { 'kubernetes.io/hostname': hostname, 'topology.kubernetes.io/zone': zone }
  const status = { capacity, allocatable: capacity, addresses: [{ type: 'InternalIP', address: POD_ADDRESS }] }
  await plane.api('POST', '/api/v1/nodes', { metadata: { name, labels }, spec, status })
  const here = { matchExpressions: [{ key: 'kubernetes.io/hostname', operator: 'In', values: [hostname] }] }
  for (let count = 0; count < 4; count += 1) {
    await plane.api('POST', '/api/v1/persistentvolumes', {
      metadata: { name: `disk-${(volumes += 1)}` },
      spec: {
        storageClassName: 'disks',
        capacity: { storage: '10Gi' },
        accessModes: ['ReadWriteOnce'],
        local: { path: '/unused' },
        nodeAffinity: { required: { nodeSelectorTerms: [here] } },
      },
    })
  }
}

/** @param {number[]} ids */
const peers = ids => ids.map(id => `${id}=serverv2-${id}.serverv2-nodes:18102`).join(',')

/**
 * Writes the manifest for the nodes with these ids, with further replacements.
 * @param {number[]} ids
 * @param {Record<string, string>} [more]
 */
async function edit(ids, more = {}) {
  const changes = { 'replicas: 3': `replicas: ${ids.length}`, 'start: 1': `start: ${ids[0]}`, [peers([1, 2, 3])]: peers(ids), ...more }
  const text = Object.entries(changes).reduce((text, [from, to]) => replace(text, from, to), doc('kubernetes.yaml'))
  await writeFile(join(plane.cwd, 'docs/kubernetes.yaml'), text)
}

/** Like `edit`, and applies the file. */
async function apply(ids, more) {
  await edit(ids, more)
  assert.equal((await plane.shell('kubectl apply -f docs/kubernetes.yaml')).stderr, '', 'no warnings')
}

/**
 * Waits until so many pods have a host, and gives the number of pods on each host that has any.
 * @param {number} count
 */
async function placed(count) {
  const hosts = await eventually(`hosts for ${count} pods`, async () => {
    const pods = await list('pods')
    assert.deepEqual(pods.filter(it => !it.spec.nodeName).map(it => it.status.conditions), [])
    return pods.length === count && pods.map(it => it.spec.nodeName)
  })
  return [...new Set(hosts)].map(host => hosts.filter(it => it === host).length).sort()
}

const SHAPES = {
  'one host': [{ a: {} }, [3]],
  'a tainted control plane and two hosts': [{ control: CONTROL_PLANE, a: {}, b: {} }, [1, 2]],
  'a cordoned host and two others': [{ a: { unschedulable: true }, b: {}, c: {} }, [1, 2]],
  'a full host and two others': [{ a: { cpu: '100m' }, b: {}, c: {} }, [1, 2]],
  'three hosts of unequal size': [{ control: CONTROL_PLANE, a: { cpu: '600m' }, b: { cpu: '2' }, c: { cpu: '64' } }, [1, 1, 1]],
  'three hosts in two zones': [{ a: { zone: 'x' }, b: { zone: 'x' }, c: { zone: 'y' } }, [1, 1, 1]],
}
for (const [name, [hosts, spread]] of Object.entries(SHAPES)) {
  test(`with ${name}, the pods are spread as far as possible`, async () => {
    await reset(hosts)
    await apply([1, 2, 3])
    assert.deepEqual(await placed(3), spread)
  })
}

test('pods return to their volumes although an emptier host has been added', async () => {
  await reset({ a: {}, b: {} })
  await apply([1, 2, 3])
  await placed(3)
  await addHost('c')
  await plane.api('DELETE', `${NAMESPACE}/pods`, { gracePeriodSeconds: 0 })
  assert.deepEqual(await placed(3), [1, 2])
})

test('clients without cookies poll and then upgrade behind the Service', async t => {
  await reset({ a: {} })
  await apply([1, 2, 3])
  const { nodes, stop } = await startCluster({ ...PATIENT, BIND_HOST: POD_ADDRESS })
  t.after(stop)
  for (const [at, { url }] of nodes.entries()) {
    await plane.api('POST', '/apis/discovery.k8s.io/v1/namespaces/default/endpointslices', {
      metadata: { name: `pod-${at}`, labels: { 'kubernetes.io/service-name': 'serverv2' } },
      addressType: 'IPv4',
      endpoints: [{ addresses: [POD_ADDRESS] }],
      ports: [{ name: 'http', port: Number(new URL(url).port) }],
    })
  }
  const { clusterIP, ports } = (await plane.api('GET', `${NAMESPACE}/services/serverv2`)).spec
  const url = `http://${clusterIP}:${ports[0].port}`
  // The last two flags leave settings alone that are not per namespace.
  const flags = [`--kubeconfig=${plane.config}`, '--hostname-override=a', '--conntrack-max-per-core=0', '--oom-score-adj=0']
  const proxy = await startProxy(['kube-proxy', ...flags], url)
  t.after(() => proxy.stop())
  await pollAndUpgrade(t, url)
})

/**
 * Installs a cluster of running nodes as the page says, and creates a guest who must survive the test.
 * @param {import('node:test').TestContext} t
 */
async function install(t) {
  await reset({ control: CONTROL_PLANE, a: {}, b: {}, c: {} })
  const kubelet = await Kubelet.start(plane)
  t.after(async () => {
    await kubelet.stop()
    for (let id = 1; id <= 6; id += 1) await rm(kubelet.volume(`serverv2-${id}`), { recursive: true, force: true })
  })
  /** Runs a block of the page, each command once. */
  const run = async block => {
    for (const line of block.replaceAll('\\\n', '').trim().split('\n')) {
      const [, pod, command] = /^ *kubectl exec (\S+) -- (.*)/.exec(line) ?? []
      await (pod ? kubelet.exec(pod, command.split(' ')) : plane.shell(line))
    }
  }
  const started = ids => eventually('the new pods', async () => (await Promise.all(ids.map(id => kubelet.probe(`serverv2-${id}`, 'startupProbe')))).every(Boolean))
  await edit([1, 2, 3])
  await run(blocks('Kubernetes')[0])
  const { playerId } = await createGuest(kubelet.url('serverv2-1'))
  /** Waits for the end of the rollout, and checks that these nodes are the voters. */
  const settled = async ids => {
    await eventually('the rollout', async () => {
      const { metadata, status } = await plane.api('GET', SET)
      const counts = [status.replicas, status.updatedReplicas, status.availableReplicas]
      assert.deepEqual([status.observedGeneration, ...counts], [metadata.generation, ...counts.map(() => ids.length)])
      return true
    })
    const pod = `serverv2-${ids[0]}`
    const status = await kubelet.exec(pod, ['serverv2', 'cluster', 'status'])
    assert.deepEqual([...status.matchAll(/^ *(\d+) .*\b(?:voter|leader)\b.* live /gm)].map(it => Number(it[1])), ids, status)
    assert.equal((await (await fetch(`${kubelet.url(pod)}/api/v1/auth/check-player/${playerId}`)).json()).data.playerId, playerId)
  }
  await settled([1, 2, 3])
  return { kubelet, run, started, settled }
}

test('the example game is deployed through one pod, and played on the others', { timeout: 600_000 }, async t => {
  const { kubelet } = await install(t)
  const exported = /^export DEPLOY_SECRET=.*/m.exec(blocks('Kubernetes')[1])[0]
  const { stdout: secret } = await plane.shell(`${exported}; printf %s "$DEPLOY_SECRET"`)
  await deployExample('Kubernetes', kubelet.url('serverv2-1'), secret)
  await playExample(kubelet.url('serverv2-2'), kubelet.url('serverv2-3'))
})

test('the cluster grows to five nodes and shrinks again', { timeout: 600_000 }, async t => {
  const { kubelet, run, started, settled } = await install(t)
  await apply([1, 2, 3, 4, 5])
  await started([4, 5])
  await run(blocks('Grow and shrink')[0])
  await settled([1, 2, 3, 4, 5])
  for (const id of ['5', '4']) await kubelet.exec('serverv2-1', ['serverv2', 'cluster', 'demote', id])
  await plane.shell('kubectl scale statefulset/serverv2 --replicas=3')
  await settled([1, 2, 3])
})

test('a lost volume is replaced', { timeout: 600_000 }, async t => {
  const { kubelet, run, started, settled } = await install(t)
  const lost = kubelet.containers.get('serverv2-3')
  await rm(kubelet.volume('serverv2-3'), { recursive: true, maxRetries: 10 })
  await lost.process.stop()
  const survivors = () => [1, 2].map(id => kubelet.containers.get(`serverv2-${id}`).process)
  const [first, second] = survivors()

  const [commands, cleanup] = blocks('A lost volume')
  assert.ok(doc('deploy.md').includes(PARTITION))
  const strategy = 'updateStrategy: { type: RollingUpdate }'
  await apply([1, 2, 3, 4, 5, 6], { [strategy]: PARTITION })
  await started([4, 5, 6])
  await run(commands)
  assert.ok(survivors()[0] === first && survivors()[1] === second, 'the old nodes were not restarted')
  await apply([4, 5, 6], { [strategy]: PARTITION.replace('3', '0') })
  await run(cleanup)
  await settled([4, 5, 6])
})

test('volumes are enlarged without a restart, and only one pod can be evicted at a time', { timeout: 600_000 }, async t => {
  const { run, settled } = await install(t)
  const uids = async () => (await list('pods')).map(it => it.metadata.uid)
  const earlier = await uids()
  await edit([1, 2, 3], { 'storage: 10Gi': 'storage: 20Gi' })
  await run(blocks('Enlarge the volumes')[0])
  await settled([1, 2, 3])
  assert.deepEqual(await uids(), earlier)
  assert.deepEqual((await list('persistentvolumeclaims')).map(it => it.spec.resources.requests.storage), ['20Gi', '20Gi', '20Gi'])

  const evict = name => plane.api('POST', `${NAMESPACE}/pods/${name}/eviction`, { apiVersion: 'policy/v1', kind: 'Eviction', metadata: { name } })
  await eventually('the first eviction', () => evict('serverv2-1'))
  await assert.rejects(evict('serverv2-2'), { status: 429 })
})
