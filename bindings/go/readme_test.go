package muster_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// aroundLeader cancels the leader's context during its work, which must stop with the lock held.
const aroundLeader = `package main

import ("context"; "errors"; "fmt"; "muster")

var outer, cancel = context.WithCancel(context.Background())

func main() { fmt.Print(errors.Is(lead(outer), muster.ErrLockHeld)) }

func schedule(ctx context.Context, _ uint64) error {
	cancel()
	<-ctx.Done()
	client, _ := muster.Dial(context.Background(), "")
	_, err := client.TryLock(context.Background(), "scheduler", nil)
	return err
}
`

func TestTheReadmeInstallsALeaderThatObeysItsContext(t *testing.T) {
	ctx, _, agent := setUp(t)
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
	source := aroundLeader + readmeBlock("go")
	check(os.WriteFile(filepath.Join(module, "main.go"), []byte(source), 0o644))
	run(module, "go mod init leader\n"+readmeBlock("sh")+"go mod tidy; go build")

	leader := exec.CommandContext(ctx, filepath.Join(module, "leader"))
	leader.Env = []string{"MUSTER_SOCKET=" + agent.socket}
	equal(t, string(must(leader.CombinedOutput())), "true")
}

func readmeBlock(language string) string {
	_, rest, _ := strings.Cut(string(must(os.ReadFile("README.md"))), "```"+language+"\n")
	block, _, _ := strings.Cut(rest, "```")
	return block
}
