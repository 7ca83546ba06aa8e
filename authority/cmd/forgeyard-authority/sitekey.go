package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority/internal/admin/setup"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

const siteKeyLong = `Create the key that signs this authority's messages to other sites. All replicas
need the same file. An existing file is never replaced.

To change the key, use --rotate and restart the replicas. The other sites learn the new
key from its next response. When "forgeyard sites" shows the new code at each of
them, use --retire and restart again.`

// siteKeyOptions are site-key's flags.
type siteKeyOptions struct {
	rotate, retire bool
	user           string
}

func newSiteKeyCommand() *cobra.Command {
	var o siteKeyOptions
	cmd := &cobra.Command{
		Use:     "site-key FILE",
		Short:   "Create or rotate the signing key of this site",
		Long:    siteKeyLong,
		Args:    cobra.ExactArgs(1),
		Example: "  forgeyard-authority site-key " + packagedDir + "/" + setup.SiteKeyFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			path, err := filepath.Abs(args[0])
			if err == nil {
				err = o.run(cmd.OutOrStdout(), path)
			}
			if err != nil {
				return fmt.Errorf("site-key %s: %w", args[0], err)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.BoolVar(&o.rotate, "rotate", false, "add a new key, and keep the old one until --retire")
	f.BoolVar(&o.retire, "retire", false, "remove the old key after --rotate")
	f.StringVar(&o.user, "user", packagedUser, "`name` or number of the service's user, which will own a new file; only root can name another user")
	cmd.MarkFlagsMutuallyExclusive("rotate", "retire")
	return cmd
}

func (o siteKeyOptions) run(out io.Writer, path string) error {
	next, err := o.updateKeyFile(path)
	if err != nil {
		return err
	}
	signer, err := setup.ReadSiteKey(path)
	if err != nil {
		return err
	}
	link, err := transport.New(transport.Config{Signer: signer})
	if err != nil {
		return err
	}
	fmt.Fprintf(out, "The code of this site is %s.\nGive %s to every replica, and restart them%s\n", sites.Code(link.Credentials()), path, next)
	return nil
}

// updateKeyFile creates, rotates or retires the key, and returns the end of the advice.
func (o siteKeyOptions) updateKeyFile(path string) (string, error) {
	switch {
	case o.rotate:
		return ".\nWhen `forgeyard sites` shows this code at every other site, remove the former key with --retire.", setup.RotateSiteKey(path)
	case o.retire:
		return ".", setup.RetireSiteKeys(path)
	}
	owner, err := lookupFileOwner(o.user)
	if err != nil {
		return "", fmt.Errorf("--user: %w", err)
	}
	err = setup.MakeSiteKey(path, owner)
	if errors.Is(err, fs.ErrExist) {
		err = errors.New("the file exists, and is not replaced; to change the key in it, use --rotate")
	}
	return " with:\n\nsite:\n  name: NAME\n  key_file: " + strconv.Quote(path), err
}

// checkSiteFlag accepts an empty name.
func checkSiteFlag(name string) error {
	if name != "" && domain.CheckName(name) != nil {
		return cmdline.Usagef("%q: must be 1 to 63 of a-z, 0-9 and -, and not begin with -", name)
	}
	return nil
}
