// Broker processes and their ports, through the launcher in `tools/testkit`. The console's tests use this file too.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';

export const ROOT = join(import.meta.dirname, '..', '..');
export const BINARY = process.env.POSTROAD_BIN ?? join(ROOT, 'target', 'debug', 'postroad');
const LAUNCHER = process.env.POSTROAD_LAUNCHER ?? join(dirname(BINARY), 'postroad-launch');

/** Ports that stay reserved until this process exits. */
export async function freePorts(count) {
  const reserver = spawn(LAUNCHER, ['ports'], { stdio: ['pipe', 'pipe', 'inherit'] });
  await once(reserver, 'spawn');
  reserver.stdin.write(`${count}\n`);
  for await (const line of createInterface(reserver.stdout)) {
    for (const handle of [reserver, reserver.stdin, reserver.stdout]) handle.unref();
    return line.split(' ').map(Number);
  }
  throw new Error(`the launcher could not reserve ${count} ports`);
}

/** One broker process with a temporary directory. */
export class BrokerProcess {
  folder = mkdtempSync(join(tmpdir(), 'postroad-node-'));
  config = join(this.folder, 'broker.toml');
  log = join(this.folder, 'broker.log');

  /** Starts the broker, and waits until its HTTP listener reports that it is ready. */
  async start(httpPort) {
    this.process = spawn(LAUNCHER, ['serve', BINARY, this.folder], { stdio: ['ignore', 'ignore', 'inherit'] });
    this.ended = once(this.process, 'exit');
    await promisify(execFile)(LAUNCHER, ['ready', `${this.process.pid}`, this.folder, `127.0.0.1:${httpPort}`]);
  }

  async kill() {
    this.process?.kill('SIGKILL');
    await this.ended;
  }

  /** Kills the broker and removes its directory. */
  async end() {
    await this.kill();
    rmSync(this.folder, { recursive: true, force: true });
  }
}
