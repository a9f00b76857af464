// A real Kubernetes control plane on loopback: etcd, the API server, the controller manager and the scheduler.

import { generateKeyPairSync, randomUUID } from 'node:crypto'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import https from 'node:https'
import { join } from 'node:path'

import { freePorts, launch, run, temporary } from '../programs.mjs'
import { eventually } from '../wait.mjs'

export const NAMESPACE = '/api/v1/namespaces/default'
const CONTROLLERS = 'statefulset,serviceaccount,persistentvolume-binder,pvc-protection,garbagecollector,disruption'

export async function startControlPlane() {
  const cwd = temporary()
  const [etcd, peers, port] = await freePorts(3)
  const [etcdUrl, peerUrl, server] = [`http://127.0.0.1:${etcd}`, `http://127.0.0.1:${peers}`, `https://127.0.0.1:${port}`]
  const [token, authority, config] = [randomUUID(), join(cwd, 'certs/apiserver.crt'), join(cwd, 'kubeconfig')]
  const key = generateKeyPairSync('rsa', { modulusLength: 2048 }).privateKey.export({ type: 'pkcs1', format: 'pem' })
  await mkdir(join(cwd, 'docs'))
  await writeFile(join(cwd, 'accounts.key'), key)
  await writeFile(join(cwd, 'tokens.csv'), `${token},admin,1,system:masters\n`)
  await writeFile(
    config,
    JSON.stringify({
      'current-context': 'test',
      contexts: [{ name: 'test', context: { cluster: 'test', user: 'test' } }],
      clusters: [{ name: 'test', cluster: { server, 'certificate-authority': authority } }],
      users: [{ name: 'test', user: { token } }],
    }),
  )

  const programs = []
  const start = (program, flags) => {
    programs.push(launch([program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)], { cwd }))
    return programs.at(-1)
  }
  const stop = () => Promise.all(programs.map(it => it.stop()))

  /**
   * Calls the API, and gives the object that it returns. PATCH merges.
   * @param {string} method
   * @param {string} path
   * @param {object} [body]
   */
  async function api(method, path, body) {
    const text = body ? JSON.stringify(body) : ''
    const type = method === 'PATCH' ? 'application/merge-patch+json' : 'application/json'
    const headers = { authorization: `Bearer ${token}`, 'content-type': type, 'content-length': Buffer.byteLength(text) }
    const options = { method, headers, ca: await readFile(authority) }
    const response = await new Promise((resolve, reject) => https.request(server + path, options, resolve).on('error', reject).end(text))
    let answer = ''
    for await (const piece of response) answer += piece
    if (response.statusCode >= 300) throw Object.assign(new Error(`${method} ${path}: ${answer}`), { status: response.statusCode })
    return answer.startsWith('{') ? JSON.parse(answer) : answer
  }

  /**
   * Runs a command line in which `kubectl` reaches this control plane.
   * @param {string} line
   */
  const shell = line => run('bash', ['-ec', line], { cwd, env: { PATH: process.env.PATH, HOME: cwd, KUBECONFIG: config } })

  try {
    start('etcd', {
      'data-dir': 'etcd',
      'unsafe-no-fsync': true,
      'listen-client-urls': etcdUrl,
      'advertise-client-urls': etcdUrl,
      'listen-peer-urls': peerUrl,
      'initial-advertise-peer-urls': peerUrl,
      'initial-cluster': `default=${peerUrl}`,
    })
    const apiServer = start('kube-apiserver', {
      'etcd-servers': etcdUrl,
      'bind-address': '127.0.0.1',
      'advertise-address': '127.0.0.1',
      'endpoint-reconciler-type': 'none',
      'secure-port': port,
      'cert-dir': 'certs',
      'token-auth-file': 'tokens.csv',
      'service-account-key-file': 'accounts.key',
      'service-account-signing-key-file': 'accounts.key',
      'service-account-issuer': server,
      'service-cluster-ip-range': '10.96.0.0/24',
      // No controller would remove the taint of a new host.
      'disable-admission-plugins': 'TaintNodesByCondition',
    })
    await eventually('the API server', () => api('GET', '/readyz')).catch(error => {
      throw new Error(`${error.message}\n${apiServer.tail}`)
    })
    const client = { kubeconfig: config, 'leader-elect': false, 'secure-port': 0 }
    start('kube-controller-manager', { ...client, controllers: CONTROLLERS })
    start('kube-scheduler', client)
    await eventually('the controllers', () => api('GET', `${NAMESPACE}/serviceaccounts/default`))
  } catch (error) {
    await stop()
    throw error
  }
  return { cwd, config, api, shell, stop }
}
