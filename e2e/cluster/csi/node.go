package main

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc"
	registration "k8s.io/kubelet/pkg/apis/pluginregistration/v1"
)

// node answers one kubelet. It mounts the devices that the controller has attached, and grows their file systems.
type node struct {
	csi.UnimplementedNodeServer
	registration.UnimplementedRegistrationServer
	name string
}

func serveNode(name, kubeletFolder string) error {
	socket := filepath.Join(kubeletFolder, "plugins_registry", "disks.sock")
	if err := removeIfPresent(socket); err != nil {
		return err
	}
	listener, err := net.Listen("unix", socket)
	if err != nil {
		return err
	}
	server := grpc.NewServer()
	csi.RegisterNodeServer(server, node{name: name})
	registration.RegisterRegistrationServer(server, node{name: name})
	return server.Serve(listener)
}

func removeIfPresent(path string) error {
	if err := os.Remove(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (node) GetInfo(context.Context, *registration.InfoRequest) (*registration.PluginInfo, error) {
	return &registration.PluginInfo{Type: registration.CSIPlugin, Name: driverName, SupportedVersions: []string{"1.0.0"}}, nil
}

func (node) NotifyRegistrationStatus(context.Context, *registration.RegistrationStatus) (*registration.RegistrationStatusResponse, error) {
	return &registration.RegistrationStatusResponse{}, nil
}

func (n node) NodeGetInfo(context.Context, *csi.NodeGetInfoRequest) (*csi.NodeGetInfoResponse, error) {
	return &csi.NodeGetInfoResponse{NodeId: n.name}, nil
}

func (node) NodeGetCapabilities(context.Context, *csi.NodeGetCapabilitiesRequest) (*csi.NodeGetCapabilitiesResponse, error) {
	expands := &csi.NodeServiceCapability_Rpc{Rpc: &csi.NodeServiceCapability_RPC{Type: csi.NodeServiceCapability_RPC_EXPAND_VOLUME}}
	return &csi.NodeGetCapabilitiesResponse{Capabilities: []*csi.NodeServiceCapability{{Type: expands}}}, nil
}

func (node) NodePublishVolume(_ context.Context, request *csi.NodePublishVolumeRequest) (*csi.NodePublishVolumeResponse, error) {
	mounts, err := listMounts()
	if err != nil || mounts[request.TargetPath] != "" {
		return &csi.NodePublishVolumeResponse{}, err
	}
	wanted := request.VolumeCapability.GetMount()
	options := strings.Join(append(wanted.GetMountFlags(), "X-mount.mkdir"), ",")
	_, err = execute("mount", "-t", wanted.GetFsType(), "-o", options, request.PublishContext[deviceKey], request.TargetPath)
	return &csi.NodePublishVolumeResponse{}, err
}

func (node) NodeUnpublishVolume(_ context.Context, request *csi.NodeUnpublishVolumeRequest) (*csi.NodeUnpublishVolumeResponse, error) {
	mounts, err := listMounts()
	if mounts[request.TargetPath] != "" {
		_, err = execute("umount", "--no-canonicalize", request.TargetPath)
	}
	if err != nil {
		return nil, err
	}
	return &csi.NodeUnpublishVolumeResponse{}, removeIfPresent(request.TargetPath)
}

func (node) NodeExpandVolume(_ context.Context, request *csi.NodeExpandVolumeRequest) (*csi.NodeExpandVolumeResponse, error) {
	_, err := execute("xfs_growfs", request.VolumePath)
	return &csi.NodeExpandVolumeResponse{CapacityBytes: request.CapacityRange.GetRequiredBytes()}, err
}
