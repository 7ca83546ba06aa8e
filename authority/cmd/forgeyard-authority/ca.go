package main

import (
	"crypto/x509"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/authority"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

func newCACommand(l *configLoader) *cobra.Command {
	cmd := cmdline.NewParentCommand("ca", "Manage the CA that issues the certificates of nodes")
	cmd.AddCommand(newShowCACommand(l), newRotateCACommand(l), newRetireCACommand(l), newRenewServerCommand(l))
	return cmd
}

// withConfigOrDevDir makes cmd run do on the files of a configuration, or of a dev authority.
func withConfigOrDevDir(l *configLoader, cmd *cobra.Command, do func(cmd *cobra.Command, cfg authority.Config) error) *cobra.Command {
	dir := ""
	cmd.Args = cmdline.NoArgs
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := loadConfigOrDevDir(l, cmd, dir)
		if err != nil {
			return err
		}
		return do(cmd, cfg)
	}
	l.addFlags(cmd)
	cmd.Flags().StringVar(&dir, "data-dir", "", "data directory of a dev authority, instead of --config")
	return cmd
}

func loadConfigOrDevDir(l *configLoader, cmd *cobra.Command, dir string) (authority.Config, error) {
	if dir != "" {
		cfg, err := l.load(cmd)
		if err != nil {
			return cfg, err
		}
		err = authority.CompleteDev(dir, &cfg)
		return cfg, err
	}
	errUnnamed := cmdline.Usagef("--config: must name the configuration, or --data-dir the directory of a dev authority")
	if cmd.Flags().Changed("data-dir") && l.path == "" { // an empty value does not mean the installed CA
		return authority.Config{}, errUnnamed
	}
	cfg, err := l.loadRequired(cmd)
	if l.path == "" {
		return cfg, errUnnamed
	}
	return cfg, err
}

func printCA(cmd *cobra.Command, status authority.CAStatus, now time.Time) {
	line := func(what string, c *x509.Certificate) {
		note := ""
		if now.After(c.NotAfter) {
			note = "  expired"
		}
		fmt.Fprintf(cmd.OutOrStdout(), "%s  %s  until %s%s\n", what, identity.KeyIDOf(c), c.NotAfter.UTC().Format(time.DateOnly), note)
	}
	line("issues ", status.Issuing)
	for _, c := range status.Retiring {
		line("trusted", c)
	}
}

func newShowCACommand(l *configLoader) *cobra.Command {
	return withConfigOrDevDir(l, &cobra.Command{Use: "show", Short: "Show the issuing CA, and the former ones that are still trusted"},
		func(cmd *cobra.Command, cfg authority.Config) error {
			status, err := authority.ShowCA(cfg.TLS)
			if err != nil {
				return err
			}
			printCA(cmd, status, time.Now())
			return nil
		})
}

func newRotateCACommand(l *configLoader) *cobra.Command {
	return withConfigOrDevDir(l, &cobra.Command{Use: "rotate", Short: "Create a new issuing CA; the former one stays trusted"},
		func(cmd *cobra.Command, cfg authority.Config) error {
			status, err := authority.RotateCA(cfg.TLS, time.Now())
			if err != nil {
				return err
			}
			printCA(cmd, status, time.Now())
			fmt.Fprintf(cmd.OutOrStdout(), "Next: copy %s to every replica and restart them. Then copy %s to every replica and restart them again. In this order each replica trusts the new CA before another one issues with it. A single authority needs one restart.\n"+
				"Nodes renew their certificates within a minute of their next connection. Then run `forgeyard-authority ca renew-server` if the former CA issued tls.certificate, and last `forgeyard-authority ca retire`.\n", cfg.TLS.CA, cfg.TLS.NodeCAKey)
			return nil
		})
}

func newRetireCACommand(l *configLoader) *cobra.Command {
	force := false
	cmd := withConfigOrDevDir(l, &cobra.Command{Use: "retire", Short: "Stop trusting the former CA; fails while a node still needs it"},
		func(cmd *cobra.Command, cfg authority.Config) error {
			status, err := authority.RetireCA(cmd.Context(), cfg, time.Now(), force)
			if err != nil {
				return err
			}
			printCA(cmd, status, time.Now())
			fmt.Fprintf(cmd.OutOrStdout(), "Next: copy %s to every replica and restart them.\n", cfg.TLS.CA)
			return nil
		})
	cmd.Flags().BoolVar(&force, "force", false, "retire it even if nodes need it; those nodes must enrol again")
	return cmd
}

func newRenewServerCommand(l *configLoader) *cobra.Command {
	force, hosts := false, []string(nil)
	cmd := withConfigOrDevDir(l, &cobra.Command{Use: "renew-server", Short: "Replace the certificate of the server; fails while a node trusts only a former CA"},
		func(cmd *cobra.Command, cfg authority.Config) error {
			former, _ := authority.ServerHosts(cfg.TLS) // RenewServer reports the error if it needs them
			to, err := authority.RenewServer(cmd.Context(), cfg, hosts, time.Now(), force)
			if err != nil {
				return err
			}
			out := cmd.OutOrStdout()
			fmt.Fprintf(out, "The new certificate is valid for %s.\n", to)
			if !to.Contain(former) {
				fmt.Fprintf(out, "It is no longer valid for %s. Once it is in use, nobody can connect by such a name or address.\n", former.Without(to))
			}
			fmt.Fprintf(out, "Next: copy %s and %s to every replica, and reload or restart them.\n", cfg.TLS.Certificate, cfg.TLS.Key)
			return nil
		})
	cmd.Flags().StringSliceVar(&hosts, "host", nil, "`name` or address to add to those of the present certificate; separate several by commas")
	cmd.Flags().BoolVar(&force, "force", false, "drop the names that --host does not list, and replace the certificate even if nodes trust only a former CA; those must enrol again")
	return cmd
}
