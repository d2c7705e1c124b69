package setup

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// installedHAProxyFile is read after haproxy.cfg, if HAProxy is given the whole folder.
const installedHAProxyFile = "/etc/haproxy/redoubt.cfg"

// PrintSteps says what a run has done, and which commands come next. program and dir are as the
// operator has typed them.
func (r *Result) PrintSteps(w io.Writer, program, dir string) {
	p := stepPrinter{w: w, program: shellWord(program), dir: dir}
	for _, name := range r.Edited {
		fmt.Fprintf(w, "%s was edited, so it stays as it is.\n", p.path(name))
	}
	for _, name := range r.Rewritten {
		if name != haproxyFile {
			fmt.Fprintf(w, "%s has changed. Copy it to where it is in use.\n", p.path(name))
		}
	}
	if len(r.Renewed) > 0 {
		p.printRenewal(r)
	}
	if len(r.Added) > 0 {
		p.printStart(r)
	}
	if slices.Contains(r.Rewritten, haproxyFile) {
		p.heading("Give each HAProxy the new file. A reload fails no request:")
		p.command("sudo cp", p.path(haproxyFile), installedHAProxyFile, "&& sudo systemctl reload haproxy")
	}
	if r.IsFirstRun {
		p.printConnection(r)
	}
}

type stepPrinter struct {
	w            io.Writer
	program, dir string
}

// path returns a file of the group as a word for the shell.
func (p *stepPrinter) path(names ...string) string {
	return shellWord(filepath.Join(slices.Concat([]string{p.dir}, names)...))
}

func (p *stepPrinter) heading(text string) { fmt.Fprintf(p.w, "\n%s\n", text) }

func (p *stepPrinter) command(words ...string) {
	fmt.Fprintf(p.w, "    %s\n", strings.Join(words, " "))
}

func (p *stepPrinter) printRenewal(r *Result) {
	if r.IsHere {
		p.heading("The certificates are renewed. Running members use them within five seconds.")
		return
	}
	p.heading("The certificates are renewed. Copy them; the members need no restart:")
	for _, host := range r.Renewed {
		p.command("scp", p.path(host, certFile), remotePath(host, packageConfDir+"/"))
	}
}

func (p *stepPrinter) printStart(r *Result) {
	if r.IsHere {
		p.heading("Start the members, each in its own terminal:")
		for _, host := range r.Added {
			p.command(p.program, p.path(host, confFile))
		}
		return
	}
	p.heading("Copy each member's files before you install the package there, since that starts the service:")
	for _, host := range r.Added {
		p.command("scp -r", p.path(host), remotePath(host, packageConfDir), "&& scp redoubt_*.deb", remotePath(host, "redoubt.deb"))
	}
	for _, host := range r.Added {
		p.command("ssh -n root@"+host, "dpkg -i --force-confold redoubt.deb &")
	}
}

func (p *stepPrinter) printConnection(r *Result) {
	address := net.JoinHostPort(r.Voters[0], clientPort)
	p.heading("Check the group:")
	p.command("export REDISCLI_AUTH=$(cat " + p.path(passwordFile) + ")")
	p.command(p.program, "status --from", shellWord(address), "--tls --cacert", p.path(caCertFile))
	p.heading("Put one address in front, on each machine that runs an application:")
	p.command("sudo cp", p.path(haproxyFile), installedHAProxyFile)
	p.command("echo CONFIG=/etc/haproxy | sudo tee -a /etc/default/haproxy && sudo systemctl restart haproxy")
	p.heading("Give the applications " + p.path(caCertFile) + ", and this URL with the password from " + p.path(passwordFile) + ":")
	p.command("rediss://:PASSWORD@127.0.0.1:6380")
	p.heading("Keep " + p.path() + " and keep it secret. You need it to add members, and to renew the certificates within two years.")
}

func remotePath(host, path string) string {
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return shellWord("root@" + host + ":" + path)
}

func shellWord(text string) string {
	if regexp.MustCompile(`^[\w@%+=:,./-]+$`).MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}
