import './styles/index.css';
import { QueryClientProvider } from '@tanstack/preact-query';
import { render } from 'preact';
import { queryClient } from './api/query';
import { App } from './app/App';
import { locale } from './lib/i18n';

document.documentElement.lang = locale;
const root = document.getElementById('root');
if (root) {
  render(
    <QueryClientProvider client={queryClient}>
      <App />
    </QueryClientProvider>,
    root,
  );
}
