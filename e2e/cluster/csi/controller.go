package main

import (
	"context"
	"log"
	"os"
	"path/filepath"
	"slices"
	"time"

	core "k8s.io/api/core/v1"
	storage "k8s.io/api/storage/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	coreinformers "k8s.io/client-go/informers/core/v1"
	storageinformers "k8s.io/client-go/informers/storage/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
)

// Each object is handled again after this time, which repeats a step that has failed.
const resync = 2 * time.Second

// controller does the work of a driver's three usual sidecars: it creates, attaches and enlarges volumes.
type controller struct {
	client kubernetes.Interface
	folder string
}

func (c controller) run() {
	go follow(coreinformers.NewPersistentVolumeClaimInformer(c.client, meta.NamespaceAll, resync, nil), c.handleClaim)
	go follow(coreinformers.NewPersistentVolumeInformer(c.client, resync, nil), c.deleteIfReleased)
	follow(storageinformers.NewVolumeAttachmentInformer(c.client, resync, nil), c.handleAttachment)
}

func follow[T interface{ DeepCopy() T }](informer cache.SharedIndexInformer, handle func(context.Context, T) error) {
	added := func(object any) {
		if err := handle(context.Background(), object.(T).DeepCopy()); err != nil {
			log.Print(err)
		}
	}
	handlers := cache.ResourceEventHandlerFuncs{AddFunc: added, UpdateFunc: func(_, object any) { added(object) }}
	if _, err := informer.AddEventHandler(handlers); err != nil {
		log.Fatal(err)
	}
	informer.Run(wait.NeverStop)
}

func (c controller) image(volume string) string {
	return filepath.Join(c.folder, volume+".img")
}

func (c controller) listDevices(volume string) ([]string, error) {
	return execute("losetup", "--noheadings", "--output=NAME", "--associated", c.image(volume))
}

func (c controller) handleClaim(ctx context.Context, claim *core.PersistentVolumeClaim) error {
	wanted := claim.Spec.Resources.Requests.Storage()
	switch {
	case claim.Annotations["volume.kubernetes.io/storage-provisioner"] != driverName || claim.DeletionTimestamp != nil:
		return nil
	case claim.Spec.VolumeName == "":
		return c.create(ctx, claim)
	case claim.Status.Phase == core.ClaimBound && wanted.Cmp(*claim.Status.Capacity.Storage()) > 0 &&
		wanted.Cmp(*claim.Status.AllocatedResources.Storage()) > 0:
		return c.enlarge(ctx, claim)
	}
	return nil
}

func (c controller) create(ctx context.Context, claim *core.PersistentVolumeClaim) error {
	name, volumes := "pvc-"+string(claim.UID), c.client.CoreV1().PersistentVolumes()
	if _, err := volumes.Get(ctx, name, meta.GetOptions{}); !apierrors.IsNotFound(err) {
		return err
	}
	class, err := c.client.StorageV1().StorageClasses().Get(ctx, *claim.Spec.StorageClassName, meta.GetOptions{})
	if err != nil {
		return err
	}
	if err := os.WriteFile(c.image(name), nil, 0o600); err != nil {
		return err
	}
	if err := os.Truncate(c.image(name), claim.Spec.Resources.Requests.Storage().Value()); err != nil {
		return err
	}
	source := core.CSIPersistentVolumeSource{Driver: driverName, VolumeHandle: name, FSType: class.Parameters["fsType"]}
	if _, err := execute("mkfs", "-t", source.FSType, "-q", c.image(name)); err != nil {
		return err
	}
	_, err = volumes.Create(ctx, &core.PersistentVolume{
		ObjectMeta: meta.ObjectMeta{Name: name, Annotations: map[string]string{"pv.kubernetes.io/provisioned-by": driverName}},
		Spec: core.PersistentVolumeSpec{
			ClaimRef:                      &core.ObjectReference{Namespace: claim.Namespace, Name: claim.Name, UID: claim.UID},
			StorageClassName:              class.Name,
			Capacity:                      claim.Spec.Resources.Requests,
			AccessModes:                   claim.Spec.AccessModes,
			MountOptions:                  class.MountOptions,
			PersistentVolumeReclaimPolicy: *class.ReclaimPolicy,
			PersistentVolumeSource:        core.PersistentVolumeSource{CSI: &source},
		},
	}, meta.CreateOptions{})
	return err
}

// enlarge grows the device. The kubelet then has the file system grown, and notes the new capacity in the claim.
func (c controller) enlarge(ctx context.Context, claim *core.PersistentVolumeClaim) error {
	wanted, volumes := claim.Spec.Resources.Requests, c.client.CoreV1().PersistentVolumes()
	volume, err := volumes.Get(ctx, claim.Spec.VolumeName, meta.GetOptions{})
	if err != nil || wanted.Storage().Cmp(*volume.Spec.Capacity.Storage()) < 0 {
		return err
	}
	if err := os.Truncate(c.image(volume.Name), wanted.Storage().Value()); err != nil {
		return err
	}
	devices, err := c.listDevices(volume.Name)
	if err != nil {
		return err
	}
	for _, device := range devices {
		if _, err := execute("losetup", "--set-capacity", device); err != nil {
			return err
		}
	}
	volume.Spec.Capacity = wanted
	if _, err := volumes.Update(ctx, volume, meta.UpdateOptions{}); err != nil {
		return err
	}
	claim.Status.AllocatedResources = wanted
	claim.Status.AllocatedResourceStatuses = map[core.ResourceName]core.ClaimResourceStatus{
		core.ResourceStorage: core.PersistentVolumeClaimNodeResizePending,
	}
	claim.Status.Conditions = []core.PersistentVolumeClaimCondition{
		{Type: core.PersistentVolumeClaimFileSystemResizePending, Status: core.ConditionTrue, LastTransitionTime: meta.Now()},
	}
	_, err = c.client.CoreV1().PersistentVolumeClaims(claim.Namespace).UpdateStatus(ctx, claim, meta.UpdateOptions{})
	return err
}

func (c controller) deleteIfReleased(ctx context.Context, volume *core.PersistentVolume) error {
	if volume.Spec.CSI == nil || volume.Spec.CSI.Driver != driverName || volume.DeletionTimestamp != nil ||
		volume.Status.Phase != core.VolumeReleased || volume.Spec.PersistentVolumeReclaimPolicy != core.PersistentVolumeReclaimDelete {
		return nil
	}
	if devices, err := c.listDevices(volume.Name); err != nil || len(devices) > 0 {
		return err
	}
	if err := removeIfPresent(c.image(volume.Name)); err != nil {
		return err
	}
	return c.client.CoreV1().PersistentVolumes().Delete(ctx, volume.Name, meta.DeleteOptions{})
}

func (c controller) handleAttachment(ctx context.Context, attachment *storage.VolumeAttachment) (err error) {
	attachments := c.client.StorageV1().VolumeAttachments()
	switch {
	case attachment.Spec.Attacher != driverName:
	case attachment.DeletionTimestamp != nil:
		if err = c.detach(attachment); err == nil {
			attachment.Finalizers = nil
			_, err = attachments.Update(ctx, attachment, meta.UpdateOptions{})
		}
	case len(attachment.Finalizers) == 0:
		attachment.Finalizers = []string{driverName + "/attached"}
		_, err = attachments.Update(ctx, attachment, meta.UpdateOptions{})
	case !attachment.Status.Attached:
		err = c.attach(ctx, attachment)
	}
	return err
}

// attach gives each node its own device, so that a node does not see what another one has only cached.
func (c controller) attach(ctx context.Context, attachment *storage.VolumeAttachment) error {
	devices, err := execute("losetup", "--find", "--show", c.image(*attachment.Spec.Source.PersistentVolumeName))
	if err != nil {
		return err
	}
	attachment.Status = storage.VolumeAttachmentStatus{Attached: true, AttachmentMetadata: map[string]string{deviceKey: devices[0]}}
	if _, err := c.client.StorageV1().VolumeAttachments().UpdateStatus(ctx, attachment, meta.UpdateOptions{}); err != nil {
		log.Print(err)
		return c.detach(attachment)
	}
	return nil
}

// detach takes the device away, even from a dead node that still has it mounted. That node then writes nothing more.
func (c controller) detach(attachment *storage.VolumeAttachment) error {
	device := attachment.Status.AttachmentMetadata[deviceKey]
	// After an earlier attempt, the device may belong to another image.
	devices, err := c.listDevices(*attachment.Spec.Source.PersistentVolumeName)
	if err != nil || !slices.Contains(devices, device) {
		return err
	}
	mounts, err := listMounts()
	if err != nil {
		return err
	}
	for folder, mounted := range mounts {
		if mounted != device {
			continue
		}
		// A file system that is already shut down can't be opened.
		if _, err := os.ReadDir(folder); err == nil {
			if _, err := execute("xfs_io", "-x", "-c", "shutdown", folder); err != nil {
				return err
			}
		}
	}
	_, err = execute("losetup", "--detach", device)
	return err
}
