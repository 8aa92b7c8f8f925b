package muster_test

import (
	"bufio"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"muster"
)

// aroundLeader cancels the leader's context during its work, which must stop with the lock held.
// With an argument, it follows its peers instead.
const aroundLeader = `package main

import ("context"; "errors"; "fmt"; "muster"; "os")

var outer, cancel = context.WithCancel(context.Background())

func main() {
	if len(os.Args) > 1 {
		panic(followPeers(outer))
	}
	fmt.Print(errors.Is(lead(outer), muster.ErrLockHeld))
}

func schedule(ctx context.Context, _ uint64) error {
	cancel()
	<-ctx.Done()
	client, _ := muster.Dial(context.Background(), "")
	_, err := client.TryLock(context.Background(), "scheduler", nil)
	return err
}
`

func TestTheReadmeInstallsProgramsThatLeadAndFollowTheirPeers(t *testing.T) {
	ctx, client, agent := setUp(t)
	repository, module := t.TempDir(), t.TempDir()
	run := func(directory, script string) {
		command := exec.Command("sh", "-ec", script)
		command.Dir = directory
		command.Env = append(os.Environ(), "GOPROXY=off", "MUSTER_REPO=file://"+repository,
			"CGO_ENABLED=0", "GIT_CONFIG_GLOBAL=/dev/null")
		if output, err := command.CombinedOutput(); err != nil {
			t.Fatalf("%s: %v\n%s", script, err, output)
		}
	}
	// A repository of its own has the uncommitted changes too.
	check(os.CopyFS(filepath.Join(repository, "bindings/go"), os.DirFS(".")))
	run(repository, "git init; git add .; git -c user.name=t -c user.email=t@t.invalid commit -m t")
	source := aroundLeader + readmeBlocks("go")
	check(os.WriteFile(filepath.Join(module, "main.go"), []byte(source), 0o644))
	run(module, "go mod init leader\n"+readmeBlocks("sh")+"go mod tidy; go build")

	leader := exec.CommandContext(ctx, filepath.Join(module, "leader"))
	leader.Env = []string{"MUSTER_SOCKET=" + agent.socket}
	equal(t, string(must(leader.CombinedOutput())), "true")

	peer := must(client.Attach(ctx, "peer", &muster.AttachOptions{Service: "worker"}))
	defer peer.Close()
	follower := exec.CommandContext(ctx, leader.Path, "follow")
	follower.Env = leader.Env
	output := bufio.NewReader(must(follower.StdoutPipe()))
	check(follower.Start())
	defer follower.Wait()
	defer follower.Process.Kill()
	equal(t, must(output.ReadString('\n')), "running n1\n")
	check(peer.Close())
	for must(output.ReadString('\n')) != "endpoint-ended n1 detached\n" {
	}
}

func readmeBlocks(language string) (blocks string) {
	readme := string(must(os.ReadFile("README.md")))
	for _, rest := range strings.Split(readme, "```"+language+"\n")[1:] {
		block, _, _ := strings.Cut(rest, "```")
		blocks += block
	}
	return blocks
}
