package kube

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

// prepareVolume returns the directory of the pod's volume v, with the owner and the modes that the kubelet sets.
func (p *pod) prepareVolume(v volumeSpec) (dir string, err error) {
	dir = filepath.Join(p.k.dir, p.network, "volumes", v.Name)
	switch {
	case v.PersistentVolumeClaim != nil:
		if dir, err = p.claimDir(v.PersistentVolumeClaim.ClaimName); err != nil {
			return "", err
		}
		return dir, p.makeDir(dir, 0o775)
	case v.EmptyDir != nil:
		return dir, p.makeDir(dir, 0o777)
	case v.Secret != nil:
		return dir, p.writeSecret(dir, v.Secret, v.Secret.DefaultMode)
	case v.Projected != nil:
		for _, source := range v.Projected.Sources {
			if source.Secret == nil {
				return "", fmt.Errorf("volume %s projects something other than a Secret, such as a token", v.Name)
			}
			err = errors.Join(err, p.writeSecret(dir, source.Secret, v.Projected.DefaultMode))
		}
		return dir, err
	}
	return "", fmt.Errorf("volume %s has an unknown type", v.Name)
}

// claimDir returns the directory of a PersistentVolumeClaim. A new claim of the same name gets another directory.
func (p *pod) claimDir(name string) (string, error) {
	var claim struct{ Metadata metadata }
	err := p.k.call("GET", "persistentvolumeclaims/"+name, nil, &claim)
	if err == nil && claim.Metadata.DeletionTimestamp != "" {
		err = fmt.Errorf("the claim %s is being deleted", name)
	}
	return filepath.Join(p.k.dir, "claims", claim.Metadata.UID), err
}

// makeDir creates a directory that belongs to root and to the pod's fsGroup.
func (p *pod) makeDir(dir string, mode os.FileMode) error {
	return errors.Join(os.MkdirAll(dir, 0o755), os.Chown(dir, 0, p.Spec.SecurityContext.FSGroup),
		os.Chmod(dir, mode|os.ModeSetgid))
}

// writeSecret writes the keys of a Secret to files in dir, behind symbolic links as the kubelet does.
func (p *pod) writeSecret(dir string, source *secretSource, mode os.FileMode) error {
	var secret struct{ Data map[string][]byte }
	err := p.k.call("GET", "secrets/"+cmp.Or(source.SecretName, source.Name), nil, &secret)
	if errors.Is(err, errNotFound) && source.Optional {
		return nil
	}
	if err != nil {
		return err
	}
	files := secret.Data
	if source.Items != nil {
		files = map[string][]byte{}
		for _, item := range source.Items {
			if files[item.Path] = secret.Data[item.Key]; files[item.Path] == nil {
				return fmt.Errorf("a Secret lacks the key %s", item.Key)
			}
		}
	}
	for name, data := range files {
		file, link := filepath.Join(dir, "..data", name), filepath.Join(dir, name)
		target, relErr := filepath.Rel(filepath.Dir(link), file)
		err = errors.Join(err, relErr, os.MkdirAll(filepath.Dir(file), 0o755), os.MkdirAll(filepath.Dir(link), 0o755),
			os.WriteFile(file, data, mode|0o440), os.Chown(file, 0, p.Spec.SecurityContext.FSGroup),
			os.RemoveAll(link), os.Symlink(target, link))
	}
	return err
}
