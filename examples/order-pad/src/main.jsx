import { StrictMode } from 'react';
import { createRoot } from 'react-dom/client';
import { openCafe } from './cafe.js';
import { Pad } from './pad.jsx';

function SignIn({ error }) {
  return (
    <form className="sign-in">
      <img src="/icon.svg" alt="" width="72" height="72" />
      <h1>Order pad</h1>
      {error && <p role="alert">The pad could not be opened: {error.message}</p>}
      <label>
        Your name
        <input name="waiter" required maxLength={24} pattern=".*\S.*" autoComplete="given-name" />
      </label>
      <button type="submit" className="primary">
        Start shift
      </button>
    </form>
  );
}

if (import.meta.env.PROD) navigator.serviceWorker?.register('/service-worker.js');

// The name is in the address, so that two windows can be two waiters. The installed app starts with the last one.
const waiter = (new URLSearchParams(location.search).get('waiter') ?? localStorage.getItem('waiter') ?? '').trim();
const root = createRoot(document.getElementById('root'));
try {
  localStorage.setItem('waiter', waiter);
  root.render(<StrictMode>{waiter === '' ? <SignIn /> : <Pad cafe={await openCafe(waiter)} />}</StrictMode>);
} catch (error) {
  root.render(<SignIn error={error} />);
}
