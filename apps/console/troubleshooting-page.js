import { readFileSync } from 'node:fs';
import { Marked } from 'marked';

const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');

const markdown = new Marked({
  renderer: {
    heading({ tokens, depth }) {
      const text = this.parser.parseInline(tokens);
      return `<h${depth} id="${text.toLowerCase().replaceAll(' ', '-')}">${text}</h${depth}>\n`;
    },
    // A node serves no other page of the manual, so a link to one becomes the name of its file.
    link({ href, tokens }) {
      const text = this.parser.parseInline(tokens);
      return href.startsWith('#')
        ? `<a href="${href}">${text}</a>`
        : `${text} <small>(docs/${href.split('#')[0]})</small>`;
    },
  },
});

/** A plugin of vite that puts docs/troubleshooting.md beside the console, so that the status's links work wherever a node runs. */
export const troubleshootingPage = {
  name: 'troubleshooting-page',
  generateBundle() {
    const style = this.emitFile({
      type: 'asset',
      name: 'troubleshooting.css',
      source: read('./src/style/troubleshooting.css'),
    });
    const source = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>Troubleshooting · Tideline</title>
<link rel="stylesheet" href="./${this.getFileName(style)}">
<main>${markdown.parse(read('../../docs/troubleshooting.md'))}</main>
</html>
`;
    this.emitFile({ type: 'asset', fileName: 'troubleshooting.html', source });
  },
};
