package kube

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/distcache/distcache/internal/test/testutil"
)

// A container has a file system with only the distcache programs, /proc, /etc/hosts and its volumes. It runs as the
// pod's user, in the pod's network namespace.
type container struct {
	containerSpec
	pod     *pod
	root    string
	command []string
	env     map[string]string
}

// newContainer creates the container's file system. volumes maps the names of the pod's volumes to their directories.
func newContainer(p *pod, spec containerSpec, volumes map[string]string) (*container, error) {
	c := &container{containerSpec: spec, pod: p, root: filepath.Join(p.k.dir, p.network, "containers", spec.Name)}
	err := errors.Join(c.mount(p.k.plane.dir+"/bin", "/usr/bin", true), c.mount(p.k.dir+"/etc", "/etc", true),
		c.mount("/proc", "/proc", false), c.setCommand())
	if spec.Image == "busybox" {
		err = errors.Join(err, c.installBusyBox())
	}
	for _, m := range spec.VolumeMounts {
		err = errors.Join(err, c.mount(volumes[m.Name], m.MountPath, m.ReadOnly))
	}
	return c, err
}

// installBusyBox stands in for the image busybox, with the machine's own BusyBox. That must be linked statically.
func (c *container) installBusyBox() error {
	path, err := exec.LookPath("busybox")
	if err != nil {
		return err
	}
	program, err := os.ReadFile(path)
	return errors.Join(err, os.MkdirAll(c.root+"/bin", 0o755), os.WriteFile(c.root+"/bin/rm", program, 0o755))
}

func (c *container) mount(from, at string, readOnly bool) error {
	err := errors.Join(os.MkdirAll(c.root+at, 0o755), syscall.Mount(from, c.root+at, "", syscall.MS_BIND, ""))
	if err == nil && readOnly {
		err = syscall.Mount("", c.root+at, "", syscall.MS_BIND|syscall.MS_REMOUNT|syscall.MS_RDONLY, "")
	}
	return err
}

var (
	imageEnv        = regexp.MustCompile(`(?m)^ENV (.*)$`)
	imageEntrypoint = regexp.MustCompile(`(?m)^ENTRYPOINT \["(.*)"\]$`)
	reference       = regexp.MustCompile(`\$\$|\$\(\w+\)`)
)

// setCommand combines the environment and the entry point of the Containerfile with those of the pod.
func (c *container) setCommand() error {
	image, err := os.ReadFile(testutil.SourcePath("docs/deploy/Containerfile"))
	if err != nil {
		return err
	}
	c.env = map[string]string{}
	for setting := range strings.FieldsSeq(string(imageEnv.FindSubmatch(image)[1])) {
		name, value, _ := strings.Cut(setting, "=")
		c.env[name] = value
	}
	for _, v := range c.Env {
		c.env[v.Name] = c.expand(v.Value)
		if v.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			c.env[v.Name] = c.pod.Metadata.Name
		}
		if ref := v.ValueFrom.ConfigMapKeyRef; ref.Name != "" {
			var configMap struct{ Data map[string]string }
			if err := c.pod.k.call("GET", "configmaps/"+ref.Name, nil, &configMap); err != nil {
				return err
			}
			c.env[v.Name] = configMap.Data[ref.Key]
		}
	}
	if c.Command == nil {
		c.Command = []string{string(imageEntrypoint.FindSubmatch(image)[1])}
	}
	for _, arg := range slices.Concat(c.Command, c.Args) {
		c.command = append(c.command, c.expand(arg))
	}
	return nil
}

// expand replaces references of the form $(NAME), as Kubernetes does.
func (c *container) expand(text string) string {
	return reference.ReplaceAllStringFunc(text, func(ref string) string {
		if ref == "$$" {
			return "$"
		}
		if value, ok := c.env[ref[2:len(ref)-1]]; ok {
			return value
		}
		return ref
	})
}

// exec returns a command that runs in the container as the pod's user.
func (c *container) exec(ctx context.Context, args []string) *exec.Cmd {
	user := c.pod.Spec.SecurityContext
	return c.execAs(ctx, user.RunAsUser, user.RunAsGroup, user.FSGroup, args)
}

// execAs is like exec, with the given user, group and supplementary group.
func (c *container) execAs(ctx context.Context, uid, gid, group int, args []string) *exec.Cmd {
	chroot, _ := exec.LookPath("chroot") // checkMachine has found it
	cmd := exec.CommandContext(ctx, "nsenter", append([]string{"--net=/run/netns/" + c.pod.network, chroot,
		fmt.Sprintf("--userspec=+%d:+%d", uid, gid), fmt.Sprintf("--groups=+%d", group), c.root}, args...)...)
	for name, value := range c.env {
		cmd.Env = append(cmd.Env, name+"="+value)
	}
	return cmd
}

// run runs a command in the container, with its output in the pod's log. An empty command succeeds.
func (c *container) run(ctx context.Context, args []string) error {
	if len(args) == 0 {
		return nil
	}
	cmd := c.exec(ctx, args)
	cmd.Stdout, cmd.Stderr = &c.pod.log, &c.pod.log
	return cmd.Run()
}
