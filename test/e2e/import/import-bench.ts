import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { jest } from '@jest/globals';
import { main } from '../../../apps/cli/src/main.js';
import type { TestGateway } from '../support/test-gateway.js';

/** The command line in this process, and a folder for its files. */
export class ImportBench {
  readonly directory = mkdtempSync(join(tmpdir(), 'tideline-import-'));

  constructor(private readonly gateway: Pick<TestGateway, 'nativePort' | 'url'>) {}

  /** Runs the CLI, and returns its output, its errors and its exit code. */
  async cli(...args: string[]): Promise<string> {
    const lines: string[] = [];
    const log = jest.spyOn(console, 'log').mockImplementation((line: unknown) => void lines.push(`${String(line)}\n`));
    const error = jest.spyOn(process.stderr, 'write').mockImplementation((text) => lines.push(String(text)) > 0);
    const before = process.exitCode;
    process.exitCode = undefined;
    try {
      await main([
        'node',
        'tideline',
        ...args,
        '--address',
        `127.0.0.1:${this.gateway.nativePort}`,
        '--http',
        this.gateway.url.slice(7),
      ]);
      return `${lines.join('')}exit ${process.exitCode ?? 0}`;
    } finally {
      process.exitCode = before;
      log.mockRestore();
      error.mockRestore();
    }
  }

  file(name: string, content?: string | Buffer): string {
    const path = join(this.directory, name);
    if (content !== undefined) writeFileSync(path, content);
    return path;
  }

  close(): void {
    rmSync(this.directory, { recursive: true });
  }
}
