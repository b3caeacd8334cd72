import { accessSync, constants, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { isDeepStrictEqual } from 'node:util';
import { describe, expect } from '@jest/globals';
import { chromium, type Browser, type Page } from 'playwright-core';
import type { Cluster } from '#api';
import { startNodeProcess } from '../../support/test-process.js';

const BROWSERS = ['chromium', 'chromium-browser', 'google-chrome', 'google-chrome-stable'];

const isProgram = (path: string): boolean => {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
};

/** The path of the system's Chromium, or of the browser in TIDELINE_TEST_BROWSER; null if there is none. */
const findBrowser = (): string | null => {
  const named = process.env['TIDELINE_TEST_BROWSER'];
  if (named !== undefined) return named;
  const folders = (process.env['PATH'] ?? '').split(delimiter);
  return folders.flatMap((folder) => BROWSERS.map((name) => join(folder, name))).find(isProgram) ?? null;
};

const browserPath = findBrowser();
export const hasBrowser = browserPath !== null;
export const withBrowser = (name: string, tests: () => void): void =>
  (hasBrowser ? describe : describe.skip)(name, tests);

/** This is shorter than a test's time limit, so that the error names the missing element. */
const ACTION_TIMEOUT_MS = 60_000;
const LOOK_EVERY_MS = 100;

export const launchBrowser = (): Promise<Browser> =>
  chromium.launch({
    executablePath: browserPath!,
    args: ['--no-sandbox', '--disable-gpu'],
    timeout: ACTION_TIMEOUT_MS,
  });

/** Polls until `read()` equals `expected`, and fails on timeout. */
export const expectSoon = async <T>(read: () => Promise<T>, expected: T): Promise<void> => {
  const deadline = performance.now() + ACTION_TIMEOUT_MS;
  let found = await read();
  while (!isDeepStrictEqual(found, expected) && performance.now() < deadline) {
    await new Promise((resolve) => setTimeout(resolve, LOOK_EVERY_MS));
    found = await read();
  }
  expect(found).toEqual(expected);
};

/** Triggers the page's poll immediately, as when its tab becomes visible again. */
export const lookAgain = (page: Page): Promise<unknown> =>
  page.evaluate("document.dispatchEvent(new Event('visibilitychange'))");

const programOf = (name: string): string => fileURLToPath(new URL(`${name}.js`, import.meta.url));

/** Keeps only the problems of views in the cluster's status, since a nearly full disk of the test's machine is a problem too. */
export const withoutMachineProblems = (page: Page): Promise<unknown> =>
  page.route('**/v1/cluster', async (route) => {
    const cluster = (await (await route.fetch()).json()) as Cluster;
    await route.fulfill({
      json: { ...cluster, problems: cluster.problems.filter(({ code }) => code.startsWith('view-')) },
    });
  });

export interface Console {
  /** http://127.0.0.1:PORT */
  readonly url: string;
  /** Reloads the console. All tests share one page, since opening another takes as long as a test. */
  open(path: string): Promise<Page>;
  /** Returns and clears the page errors and external requests since the last call. */
  complaints(): string[];
  /** Sends a REST request to the node. @throws (rejects) on an error response */
  call(method: string, path: string, body?: string | object, headers?: Record<string, string>): Promise<Response>;
  stop(): Promise<void>;
}

/** Starts one node and one browser for all tests of a file. `program` is the node's file in this folder, and `flags` are further options. */
export const startConsole = async (program = 'node', flags: readonly string[] = []): Promise<Console> => {
  const directory = mkdtempSync(join(tmpdir(), 'tideline-console-'));
  const options = ['--data-dir', directory, '--log-level', 'error', '--topics', 'orders:4', ...flags];
  // The environment is empty, so that the tests' variables do not configure the node.
  const node = await startNodeProcess([programOf(program), ...options], { env: {} });
  const { url } = node;
  let browser: Browser | null = null;
  const stop = async (): Promise<void> => {
    // A route's handler that is still waiting for the node would fail when the browser closes.
    for (const page of browser?.contexts().flatMap((context) => context.pages()) ?? [])
      await page.unrouteAll({ behavior: 'ignoreErrors' });
    await browser?.close();
    await node.stop();
    rmSync(directory, { recursive: true, force: true });
  };
  try {
    browser = await launchBrowser();
    const complaints: string[] = [];
    const page = await browser.newPage();
    page.setDefaultTimeout(ACTION_TIMEOUT_MS);
    page.on('request', (request) => {
      if (!request.url().startsWith(`${url}/`) && !request.url().startsWith('blob:'))
        complaints.push(`request to ${request.url()}`);
    });
    page.on('pageerror', (error) => complaints.push(`error: ${error.message}`));
    page.on('console', (message) => {
      // The browser logs every error response, which the page itself handles.
      if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
        complaints.push(`console: ${message.text()}`);
    });
    return {
      url,
      complaints: () => complaints.splice(0),
      open: async (path) => {
        await page.unrouteAll({ behavior: 'ignoreErrors' });
        await page.goto('about:blank');
        await page.setViewportSize({ width: 1280, height: 800 });
        await page.emulateMedia({ colorScheme: 'light', reducedMotion: 'reduce' });
        await page.goto(`${url}/${path}`);
        return page;
      },
      call: async (method, path, body, headers = {}) => {
        const isJson = typeof body === 'object';
        const response = await fetch(url + path, {
          method,
          headers: { ...(isJson && { 'content-type': 'application/json' }), ...headers },
          ...(body !== undefined && { body: isJson ? JSON.stringify(body) : body }),
        });
        if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
        return response;
      },
      stop,
    };
  } catch (error) {
    await stop();
    throw error;
  }
};
