// Command csi is a storage driver for tests. Like a cloud's volumes, its volumes have a real size, grow, and move between nodes.
// Each volume is an image file, which is attached as a loop device. The driver opens only a unix socket for each kubelet.
//
//	csi KUBECONFIG IMAGE-FOLDER NODE=KUBELET-FOLDER...
package main

import (
	"fmt"
	"log"
	"os"
	"os/exec"
	"strings"

	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
)

const (
	// The name in ../disks.yaml.
	driverName = "disks.e2e.pgherd.dev"
	// An attachment names its loop device under this key.
	deviceKey = "device"
)

func main() {
	if len(os.Args) < 4 {
		log.Fatal("usage: csi KUBECONFIG IMAGE-FOLDER NODE=KUBELET-FOLDER...")
	}
	config, err := clientcmd.BuildConfigFromFlags("", os.Args[1])
	if err != nil {
		log.Fatalf("failed to read the kubeconfig: %v", err)
	}
	config.QPS, config.Burst = 100, 100
	for _, argument := range os.Args[3:] {
		name, kubeletFolder, _ := strings.Cut(argument, "=")
		go func() { log.Fatalf("failed to serve the kubelet of %s: %v", name, serveNode(name, kubeletFolder)) }()
	}
	controller{client: kubernetes.NewForConfigOrDie(config), folder: os.Args[2]}.run()
}

// execute runs a program, and returns the words that it has printed.
func execute(program string, arguments ...string) ([]string, error) {
	var complaints strings.Builder
	command := exec.Command(program, arguments...)
	command.Stderr = &complaints
	output, err := command.Output()
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s", command, err, complaints.String())
	}
	return strings.Fields(string(output)), nil
}

// listMounts returns the device of each mount point.
func listMounts() (map[string]string, error) {
	table, err := os.ReadFile("/proc/self/mounts")
	mounts := map[string]string{}
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		mounts[fields[1]] = fields[0]
	}
	return mounts, err
}
