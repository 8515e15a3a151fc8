import { defineConfig } from 'vite';
import { scriptRecipes } from './scripts/recipes.ts';

export default defineConfig({
  // The node serves the console at any context path.
  base: './',
  plugins: [scriptRecipes()],
  build: {
    // The content security policy allows neither inline fonts nor inline scripts.
    assetsInlineLimit: 0,
    modulePreload: { polyfill: false },
    license: { fileName: 'assets/licenses.txt' },
    reportCompressedSize: false,
  },
  server: {
    host: '127.0.0.1',
    proxy: { '/v3': { target: process.env.MUSTER_SERVER ?? 'http://127.0.0.1:8848/nacos', changeOrigin: false } },
  },
});
