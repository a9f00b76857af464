// Stands in for the kubelets: runs each scheduled pod as a local process, with the variables, probes and stop hook of
// its spec. Loopback ports take the place of the pods' DNS names, which tests/py/test_kubernetes.py covers.

import { execFile } from 'node:child_process'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'

import { freePorts, launch } from '../programs.mjs'
import { NAMESPACE } from './control-plane.mjs'

const PODS_MAX = 7
const SYNC_PERIOD_MS = 250

export class Kubelet {
  /** The running containers, by the name of their pod. */
  containers = new Map()
  #isOver = false
  #running

  /** @param {Awaited<ReturnType<typeof import('./control-plane.mjs').startControlPlane>>} plane */
  static async start(plane) {
    const kubelet = Object.assign(new Kubelet(), { plane, ports: await freePorts(2 * PODS_MAX) })
    kubelet.#running = kubelet.#run()
    return kubelet
  }

  /** @param {string} pod */
  url(pod) {
    return `http://127.0.0.1:${this.ports[Number(pod.split('-')[1]) - 1]}`
  }

  /**
   * The directory that stands for a pod's volume.
   * @param {string} pod
   */
  volume(pod) {
    return join(this.plane.cwd, pod)
  }

  /**
   * Runs `serverv2 …` as in a pod's container, and gives its output.
   * @param {string} pod
   * @param {string[]} command
   */
  async exec(pod, [, ...args]) {
    const { env } = this.containers.get(pod)
    return (await promisify(execFile)(process.env.SERVERV2_BIN, args.map(it => this.#local(it)), { env })).stdout
  }

  /**
   * Whether a probe succeeds.
   * @param {string} pod
   * @param {string} probe
   */
  async probe(pod, probe) {
    const { httpGet, timeoutSeconds } = this.containers.get(pod).spec[probe]
    const signal = AbortSignal.timeout(timeoutSeconds * 1000)
    return await fetch(this.url(pod) + httpGet.path, { signal }).then(async it => (await it.text(), it.ok)).catch(() => false)
  }

  async stop() {
    this.#isOver = true
    await this.#running.finally(() => Promise.all([...this.containers.values()].map(it => it.process.stop())))
  }

  #local(text) {
    return text.replace(/serverv2-(\d)\.serverv2-nodes:18102/g, (_, id) => `127.0.0.1:${this.ports[PODS_MAX + Number(id) - 1]}`)
  }

  async #run() {
    for (; !this.#isOver; await pause(SYNC_PERIOD_MS)) {
      const { items } = await this.plane.api('GET', `${NAMESPACE}/pods`)
      // A pod may be deleted or replaced in the meantime.
      const unlessGone = error => [404, 409].includes(error.status) || Promise.reject(error)
      await Promise.all(items.filter(pod => pod.spec.nodeName).map(pod => this.#sync(pod).catch(unlessGone)))
    }
  }

  async #sync(pod) {
    const { name, uid, deletionTimestamp } = pod.metadata
    const path = `${NAMESPACE}/pods/${name}`
    let container = this.containers.get(name)
    if (deletionTimestamp && (!container || container.hasExited)) {
      this.containers.delete(name)
      return await this.plane.api('DELETE', path, { gracePeriodSeconds: 0, preconditions: { uid } })
    }
    if (deletionTimestamp) {
      const hook = container.spec.lifecycle.preStop.exec.command
      container.stopping ??= this.exec(name, hook).catch(() => {}).then(() => container.process.stop('SIGTERM'))
    } else if (!container || container.hasExited) {
      container = await this.#startContainer(pod)
    }
    const status = (await this.probe(name, 'readinessProbe')) ? 'True' : 'False'
    if (pod.status.conditions?.find(it => it.type === 'Ready')?.status === status) return
    const conditions = [{ type: 'Ready', status, lastTransitionTime: new Date().toISOString() }]
    await this.plane.api('PATCH', `${path}/status`, { metadata: { uid }, status: { phase: 'Running', conditions } })
  }

  async #startContainer({ metadata, spec: { containers: [spec] } }) {
    const { name, labels } = metadata
    const secret = (await this.plane.api('GET', `${NAMESPACE}/secrets/serverv2`)).data
    const env = {}
    for (const { name: variable, value = '', valueFrom: { fieldRef, secretKeyRef } = {} } of spec.env) {
      if (fieldRef) env[variable] = fieldRef.fieldPath === 'metadata.name' ? name : labels[fieldRef.fieldPath.split("'")[1]]
      else if (secretKeyRef) env[variable] = Buffer.from(secret[secretKeyRef.key] ?? '', 'base64').toString()
      else env[variable] = this.#local(value).replace(/\$\((\w+)\)/g, (_, other) => env[other])
    }
    const own = { DATA_DIR: this.volume(name), BIND_HOST: '127.0.0.1', PORT: new URL(this.url(name)).port }
    Object.assign(env, own, { PEER_BIND: this.#local(`${name}.serverv2-nodes:18102`) })
    const container = { spec, env, process: launch([process.env.SERVERV2_BIN, 'run'], { env }) }
    container.process.ended.then(() => (container.hasExited = true))
    this.containers.set(name, container)
    return container
  }
}
