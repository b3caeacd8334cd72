import { defineConfig } from 'vite';
import { troubleshootingPage } from './troubleshooting-page.js';

export default defineConfig({
  root: import.meta.dirname,
  // A relative base lets the console work behind a proxy's path prefix.
  base: './',
  oxc: { jsx: { runtime: 'automatic', importSource: 'preact' } },
  plugins: [troubleshootingPage],
  build: {
    outDir: '../../dist/console',
    emptyOutDir: true,
    target: 'es2023',
    // The content security policy allows no data URLs.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
  },
});
