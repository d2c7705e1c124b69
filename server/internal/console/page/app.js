// The frame of the page: which screen is open, when it refreshes, and the keyboard.
import { request, NoSession, NoResponse } from './api.js';
import { drawAll } from './chart.js';
import { clock, el, mark, show as shown } from './dom.js';
import { group } from './group.js';
import * as keys from './keys.js';
import { slow } from './slow.js';

const refreshInterval = 5000, retries = [5000, 10000, 20000, 30000];
const screens = { group, keys: keys.keys, slow };
const $ = id => document.getElementById(id);
const main = $('screen');
const state = { paused: false, generation: 0, timer: 0, failed: 0, last: null, search: false, pressed: null };

// params parses the URL fragment: #keys&key=...&at=...
const params = () => new URLSearchParams(location.hash.slice(1));
const nameOf = p => p.has('slow') ? 'slow' : p.has('keys') || p.has('key') || p.has('key64') ? 'keys' : 'group';

async function show(refresh = false) {
	const generation = ++state.generation, p = params(), name = nameOf(p);
	clearTimeout(state.timer);
	for (const tab of Object.keys(screens)) tab === name ? $(`tab-${tab}`).setAttribute('aria-current', 'page') : $(`tab-${tab}`).removeAttribute('aria-current');
	main.setAttribute('aria-busy', 'true');
	try {
		const view = await screens[name](p, refresh);
		await state.pressed;
		if (generation !== state.generation) return;
		if (!refresh || !selected()) render(name, view);
		answered(view);
	} catch (error) {
		await state.pressed;
		if (generation !== state.generation) return;
		main.removeAttribute('aria-busy');
		if (error instanceof NoSession) return login(); // no refresh may replace the form while the password is typed
		fail(error);
	}
	main.removeAttribute('aria-busy');
	if (!state.paused && !document.hidden && (name !== 'keys' || state.failed)) {
		state.timer = setTimeout(() => show(true), state.failed ? retries[Math.min(state.failed, retries.length) - 1] : refreshInterval);
	}
}

const releases = ['pointerup', 'pointercancel', 'blur'];

// delayRedraw keeps the screen as it is until a press has become a click. A redraw in between would replace the link under the pointer,
// and a press on one element with a release on another is not a click.
function delayRedraw() {
	state.pressed = new Promise(done => {
		const release = event => {
			if (event.type === 'blur' && event.target !== window) return; // the press itself takes the focus from another element
			for (const name of releases) removeEventListener(name, release, true);
			setTimeout(done, 50); // on a touch screen the click comes a moment later
		};
		for (const name of releases) addEventListener(name, release, true);
	});
}

// selected reports whether the user has selected text, which a refresh would deselect.
const selected = () => !getSelection().isCollapsed && main.contains(getSelection().anchorNode);

function render(name, view) {
	const focus = main.contains(document.activeElement) && document.activeElement.id;
	main.className = name;
	main.replaceChildren(...view.parts.flat().filter(Boolean));
	drawAll(main);
	if (state.search) keys.find();
	else if (focus) $(focus)?.focus({ preventScroll: true });
	state.search = false;
}

function answered({ answer, state: found }) {
	state.failed = 0;
	state.last = answer;
	$('error').replaceChildren();
	$('through').textContent = `read-only, through ${answer.node}`;
	$('asof').textContent = `as of ${clock(answer.at, answer.at)} UTC`;
	$('account').textContent = `${shown(answer.user)}: change user`;
	$('account').hidden = false;
	if (found) {
		$('mark').replaceChildren(...(found === 'ok' ? [] : [mark(found)].filter(Boolean)));
		document.title = `${found === 'warn' || found === 'bad' ? '▲ ' : ''}Redoubt ${answer.node}`;
	}
}

function fail(error) {
	if (!(error instanceof NoResponse)) {
		$('error').replaceChildren(el('p', { class: 'summary bad' }, mark('bad'), ` ${error.message}`));
		return;
	}
	const wait = retries[Math.min(state.failed++, retries.length - 1)] / 1000;
	const since = state.last ? `${state.last.node} has not responded since ${clock(state.last.at)}.` : 'The node does not respond.';
	$('error').replaceChildren(el('p', { class: 'summary warn' }, mark('warn'), el('b', {}, ` ${since}`),
		`${state.last ? ' The data shown is from that time.' : ''} ${state.paused ? '' : `Retrying every ${wait} s.`}`));
}

function login() {
	state.generation++;
	clearTimeout(state.timer);
	keys.forget();
	main.removeAttribute('aria-busy');
	$('error').replaceChildren();
	$('account').hidden = true;
	const user = el('input', { id: 'user', autocomplete: 'username', placeholder: 'default', autocapitalize: 'none', spellcheck: 'false' });
	const field = el('input', { type: 'password', id: 'password', autocomplete: 'current-password' });
	const message = el('p', { class: 'bad', role: 'alert' });
	const enter = async event => {
		event.preventDefault();
		try {
			await request('login', { user: user.value, password: field.value });
			show();
		} catch (error) {
			message.textContent = error instanceof NoResponse ? 'The node does not respond.' : error.message;
			field.select();
		}
	};
	const local = ['localhost', '127.0.0.1', '[::1]'].includes(location.hostname);
	main.className = 'login';
	main.replaceChildren(el('form', { submit: enter }, el('label', { for: 'user' }, 'User'), user,
		el('label', { for: 'password' }, 'Password (', el('code', {}, 'requirepass'), ' for the default user)'), field, el('button', {}, 'Log in'), message,
		location.protocol === 'http:' && !local && el('p', { class: 'summary warn' }, mark('warn'), ' This page uses plain HTTP, so the password can be intercepted. Use a tunnel, such as ',
			el('code', {}, `ssh -L ${location.port}:localhost:${location.port} ${location.hostname}`), '.')));
	field.focus();
}

function pause(on = !state.paused) {
	state.paused = on;
	$('pause').textContent = on ? 'Resume' : 'Pause';
	$('pause').setAttribute('aria-pressed', on);
	clearTimeout(state.timer);
	if (!on) show(true);
}

const shortcutsEnabled = () => { try { return localStorage.getItem('shortcuts') !== 'off'; } catch { return true; } };

function search() {
	if (main.classList.contains('keys')) return keys.find();
	state.search = true;
	location.hash = '#keys';
}

function press(event) {
	const field = event.target.closest?.('input, select, textarea, dialog');
	if (event.ctrlKey || event.metaKey || event.altKey || event.defaultPrevented) return;
	if (field) {
		if (event.key === 'Escape' && !field.matches('dialog')) field.blur();
		return;
	}
	if (event.key === '?') return $('help').showModal();
	if (!shortcutsEnabled()) return;
	const go = { 1: '#group', 2: '#keys', 3: '#slow' }[event.key];
	if (go) location.hash = go;
	else if (event.key === '/') search();
	else if (event.key === 'Escape') location.hash = keys.up(params()) ?? location.hash;
	else if (event.key === ' ' && !event.target.closest('a, button')) pause();
	else if (!keys.press(event.key)) return;
	event.preventDefault();
}

addEventListener('hashchange', () => show());
addEventListener('keydown', press);
addEventListener('pointerdown', delayRedraw, true);
addEventListener('resize', () => drawAll(main));
document.addEventListener('visibilitychange', () => {
	clearTimeout(state.timer);
	if (!document.hidden && !state.paused && main.className !== 'login' && (state.failed || nameOf(params()) !== 'keys')) show(true);
});
$('account').addEventListener('click', () => request('logout', {}).then(login, fail));
$('pause').addEventListener('click', () => pause());
$('shortcuts').checked = shortcutsEnabled();
$('shortcuts').addEventListener('change', event => { try { localStorage.setItem('shortcuts', event.target.checked ? 'on' : 'off'); } catch { /* the setting lasts until the page is closed */ } });
show();
