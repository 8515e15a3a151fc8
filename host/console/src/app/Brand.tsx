import type { JSX } from 'preact';
import { href } from '../lib/router';
import logo from './logo.svg';

export function Brand(): JSX.Element {
  return (
    <a class="brand" href={href('')}>
      <img src={logo} alt="" width={20} height={20} />
      <span class="nav-label">Muster</span>
    </a>
  );
}
